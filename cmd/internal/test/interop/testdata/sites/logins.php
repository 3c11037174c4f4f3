<?php
// A site that gives every visitor a session, as most frameworks do for their CSRF token. "?login=NAME" logs in. Each
// page shows the visitor's name and number of visits.
declare(strict_types=1);

// PHP only warns if it cannot lock or write a session.
set_error_handler(function (int $level, string $message): never {
    http_response_code(500);
    exit($message);
});

session_start();
if (isset($_GET['login'])) {
    session_regenerate_id(true);
    $_SESSION['user'] = $_GET['login'];
}
$_SESSION['token'] ??= bin2hex(random_bytes(16));
$_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
session_write_close();
echo $_SESSION['user'] ?? 'anonymous', ' ', $_SESSION['visits'];
