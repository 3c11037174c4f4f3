<?php
// A Symfony site. login_sites_test.go describes its page.
declare(strict_types=1);

require 'Symfony/Bundle/FrameworkBundle/autoload.php';
require 'Symfony/Component/Yaml/autoload.php';
if (!extension_loaded('redis')) {
    require_once 'Predis/autoload.php';
}
require getenv('SITE') . '/src/LoginHandler.php';

use Symfony\Bundle\FrameworkBundle\{FrameworkBundle, Kernel\MicroKernelTrait};
use Symfony\Component\DependencyInjection\Loader\Configurator\ContainerConfigurator;
use Symfony\Component\HttpFoundation\{Request, Response};
use Symfony\Component\HttpKernel\Kernel;
use Symfony\Component\Routing\Loader\Configurator\RoutingConfigurator;

class Site extends Kernel
{
    use MicroKernelTrait;

    public function getProjectDir(): string
    {
        return getenv('SITE');
    }

    public function registerBundles(): iterable
    {
        return [new FrameworkBundle()];
    }

    protected function configureContainer(ContainerConfigurator $container): void
    {
        $session = ['storage_factory_id' => 'session.storage.factory.native', 'name' => 'shop_login',
            'cookie_lifetime' => 30 * 86400];
        if (getenv('CONTROL')) {
            $session['handler_id'] = getenv('CONTROL');
        } else {
            $container->services()->set(App\LoginHandler::class); // as the default services.yaml does for all of src
            $container->import(getenv('SITE') . '/config/packages/framework.yaml');
        }
        $container->extension('framework', ['secret' => 'only for this test', 'session' => $session]);
    }

    protected function configureRoutes(RoutingConfigurator $routes): void
    {
        $routes->add('page', '/')->controller('kernel::page');
    }

    public function page(Request $request): Response
    {
        $session = $request->getSession();
        $session->start();
        if ($request->query->has('login')) {
            $session->set('user', 'member');
            $session->migrate(true);
        }
        if ($request->query->has('logout')) {
            $session->invalidate();
        }
        $session->set('visits', $session->get('visits', 0) + 1);
        if ($request->query->has('slow')) {
            touch(getenv('SITE') . '/slow');
            sleep($request->query->getInt('slow'));
        }
        return new Response($session->get('user', 'stranger'));
    }
}

(new Site('prod', false))->handle(Request::createFromGlobals())->send();
