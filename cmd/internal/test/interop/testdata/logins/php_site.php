<?php
// A site with PHP's own sessions. login_sites_test.go describes its page.
declare(strict_types=1);

session_name('shop_login');
session_set_cookie_params(30 * 86400);
if (!isset($_GET['slow'])) { // Let the locks expire early, so that the test need not wait for a lost release.
    ini_set('redis.session.lock_expire', '2');
    ini_set('memcached.sess_lock_expire', '2');
}
if (getenv('CONTROL')) {
    ini_set('redis.session.locking_enabled', '0');
    session_start();
} else {
    require getenv('SITE') . '/start_session.php';
}
if (isset($_GET['login'])) {
    $_SESSION['user'] = 'member';
}
if (isset($_GET['logout'])) {
    unset($_SESSION['user']);
}
$_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
if (isset($_GET['slow'])) {
    touch(getenv('SITE') . '/slow');
    sleep((int) $_GET['slow']);
}
echo $_SESSION['user'] ?? 'stranger';
