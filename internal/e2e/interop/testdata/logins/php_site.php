<?php
// A site with PHP's own sessions. login_sites_test.go describes its page.
declare(strict_types=1);

if (getenv('CONTROL')) {
    ini_set('redis.session.locking_enabled', '0');
    session_start();
} else {
    require getenv('SITE') . '/start_session.php';
}
if (isset($_GET['login'])) {
    $_SESSION['user'] = 'member';
}
$_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
echo $_SESSION['user'] ?? 'stranger';
