<?php
// A Laravel site. login_sites_test.go describes its page. The query "?broadcast=NUMBER" broadcasts an event.
declare(strict_types=1);

require 'Illuminate/autoload.php';

use Illuminate\Broadcasting\Broadcasters\RedisBroadcaster;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Foundation\{Application, Bootstrap, Exceptions\Handler, Http\Kernel};
use Illuminate\Http\Request;
use Illuminate\Queue\RedisQueue;
use Illuminate\Session\Middleware\StartSession;

function page(Request $request): string
{
    if ($request->has('login')) {
        $request->session()->put('user', 'member');
    }
    if ($request->has('logout')) {
        $request->session()->invalidate();
    }
    if ($request->has('broadcast')) {
        $broadcaster = new RedisBroadcaster(app('redis'));
        $broadcaster->broadcast(['orders'], 'shipped', ['number' => $request->query('broadcast')]);
    }
    $request->session()->increment('visits');
    if ($request->has('slow')) { // Wait as an idle queue worker does, because queues share the settings.
        touch(getenv('SITE') . '/slow');
        (new RedisQueue(app('redis'), blockFor: (int) $request->query('slow')))->pop();
    }
    return $request->session()->get('user', 'stranger');
}

if (getenv('CONTROL')) { // The environment takes precedence over the file .env.
    $_SERVER['SESSION_DRIVER'] = 'redis';
    $_SERVER['REDIS_URL'] = getenv('CONTROL');
}
$app = new Application(getenv('SITE'));
$app->bootstrapWith([Bootstrap\LoadEnvironmentVariables::class]);
// The settings read the same variables as the directory "config" of a new application.
$app->instance('config', new Illuminate\Config\Repository([
    'cache' => ['stores' => ['redis' => ['driver' => 'redis']]],
    'database' => ['redis' => ['default' => ['url' => env('REDIS_URL')]]],
    'logging' => ['default' => 'log', 'channels' => ['log' => ['driver' => 'errorlog']]],
    'session' => ['driver' => env('SESSION_DRIVER'), 'cookie' => 'shop_login', 'lifetime' => 30 * 1440,
        'expire_on_close' => false, 'lottery' => [2, 100], 'path' => '/', 'domain' => null],
]));
$app->singleton(ExceptionHandler::class, Handler::class);
$app->register(Illuminate\Cache\CacheServiceProvider::class);
$app->register(Illuminate\Redis\RedisServiceProvider::class);
$app->register(Illuminate\Session\SessionServiceProvider::class);
$app['router']->get('/', page(...))->middleware(StartSession::class);

$request = Request::capture();
$request->headers->set('Accept', 'application/json'); // The error page then needs no templates.
$app->make(Kernel::class)->handle($request)->send();
