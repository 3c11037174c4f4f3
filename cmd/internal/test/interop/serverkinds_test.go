package interop

import "time"

// A serverKind describes how to run one TLS server program, such as nginx, with session ticket keys from dc_client.
type serverKind struct {
	name  string
	needs string // a program or file that must be installed
	// format is the format of the ticket key file. It is empty for the Go server, which needs no file.
	format string
	// conf is the template of the configuration file. configureServer replaces the uppercase placeholders.
	conf    string
	command []string // the server's command line; CONF stands for the configuration file
	// reloadCommand is the shell command that makes the server reload its key file. It is empty if the server needs no
	// such command.
	reloadCommand string
	socket        bool          // whether the server receives new keys through a control socket
	pollInterval  time.Duration // how often the server checks its key file for changes
	noKeyName     bool          // whether the server's TLS session tickets omit the identifier of their encryption key
}

// signalCommand returns a shell command that sends the named signal to a server. The placeholder PID stands for the
// server's PID file. The command does nothing if that file does not exist yet, as during boot.
func signalCommand(name string) string { return "test ! -e PID || kill -" + name + " $(cat PID)" }

var serverKinds = []serverKind{
	{name: "nginx", needs: "nginx", format: "nginx", reloadCommand: signalCommand("HUP"),
		command: []string{"nginx", "-c", "CONF"},
		conf: `
daemon off;
pid PID;
error_log DIR/log;
events {}
http {
	access_log off;
	client_body_temp_path DIR/1; proxy_temp_path DIR/2; fastcgi_temp_path DIR/3;
	uwsgi_temp_path DIR/4; scgi_temp_path DIR/5;
	server {
		listen LISTEN ssl;
		ssl_protocols TLSv1.2 TLSv1.3;
		ssl_certificate CERTIFICATE;
		ssl_certificate_key PRIVATE;
		ssl_session_ticket_key KEYS;
		ssl_session_ticket_key KEYS.next;
		ssl_session_ticket_key KEYS.1;
		ssl_session_ticket_key KEYS.2;
		return 204;
	}
}`},
	{name: "haproxy", needs: "haproxy", format: "haproxy", socket: true,
		command: []string{"haproxy", "-db", "-f", "CONF"}, conf: `
global
	stats socket DIR/socket level admin
defaults
	mode http
	timeout client 5s
	timeout server 5s
	timeout connect 5s
frontend fleet
	bind LISTEN ssl crt BOTH tls-ticket-keys KEYS
	http-request return status 200
`},
	{name: "Apache httpd", needs: "apache2", format: "apache", reloadCommand: signalCommand("USR1"),
		command: []string{"apache2", "-DFOREGROUND", "-f", "CONF"}, conf: `
ServerRoot /usr/lib/apache2
PidFile PID
Mutex file:DIR
ErrorLog DIR/log
Listen LISTEN
LoadModule mpm_event_module modules/mod_mpm_event.so
LoadModule authz_core_module modules/mod_authz_core.so
LoadModule socache_shmcb_module modules/mod_socache_shmcb.so
LoadModule ssl_module modules/mod_ssl.so
User www-data
Group www-data
DocumentRoot DIR
ServerName interop.test:443
SSLEngine on
SSLCertificateFile CERTIFICATE
SSLCertificateKeyFile PRIVATE
SSLSessionTicketKeyFile KEYS
`},
	{name: "h2o", needs: "h2o", format: "h2o", pollInterval: 10 * time.Second,
		command: []string{"h2o", "-c", "CONF"}, conf: `
user: root
ssl-session-resumption: {mode: ticket, ticket-store: file, ticket-file: KEYS}
listen: {host: 127.0.0.1, port: PORT, ssl: {certificate-file: CERTIFICATE, key-file: PRIVATE}}
hosts: {"interop.test:443": {paths: {/: {file.dir: /usr/share/doc/openssl}}}}
`},
	{name: "nghttpx", needs: "nghttpx", format: "nghttpx", reloadCommand: signalCommand("HUP"),
		command: []string{"nghttpx", "--conf=CONF"}, conf: `
frontend=127.0.0.1,PORT
backend=127.0.0.1,1
pid-file=PID
private-key-file=PRIVATE
certificate-file=CERTIFICATE
tls-ticket-key-file=KEYS
tls-ticket-key-file=KEYS.next
tls-ticket-key-file=KEYS.1
tls-ticket-key-file=KEYS.2
`},
	{name: "dnsdist", needs: "dnsdist", format: "dnsdist",
		reloadCommand: `test ! -e PID || dnsdist -C CONF -e 'reloadAllCertificates()'`,
		command:       []string{"sh", "-c", "echo >PID; exec dnsdist --supervised -C CONF"}, conf: `
setSecurityPollSuffix("")
controlSocket("OTHER")
setKey("SECRET")
addTLSLocal("LISTEN", "CERTIFICATE", "PRIVATE", {ticketKeyFile="KEYS", ticketsKeysRotationDelay=0})
`},
	{name: "Node.js", needs: "node", format: "node", reloadCommand: signalCommand("HUP"),
		command: []string{"node", "CONF"}, conf: `
const fs = require("fs");
const server = require("https").createServer({
	cert: fs.readFileSync("CERTIFICATE"), key: fs.readFileSync("PRIVATE"),
	ticketKeys: fs.readFileSync("KEYS"), sessionIdContext: "fleet",
}, (request, response) => response.end());
const reload = () => server.setTicketKeys(fs.readFileSync("KEYS"));
process.on("SIGHUP", reload);
fs.writeFileSync("PID", String(process.pid));
reload(); // No signal is sent for a rotation that happens before the process has written its ID.
server.listen(PORT, "127.0.0.1");
`},
	{name: "Go", noKeyName: true,
		command: []string{"GOSERVER", "CACHE", "SET", "LISTEN", "CERTIFICATE", "PRIVATE"}},
}

// lighttpd checks for new keys only every 64 seconds, so it is tested separately, with a longer rotation period.
var lighttpd = serverKind{name: "lighttpd", needs: "/usr/lib/lighttpd/mod_openssl.so", format: "lighttpd",
	pollInterval: 64 * time.Second, command: []string{"lighttpd", "-D", "-f", "CONF"}, conf: `
server.document-root = "DIR"
server.bind = "127.0.0.1"
server.port = PORT
server.modules = ("mod_openssl")
ssl.engine = "enable"
ssl.pemfile = "CERTIFICATE"
ssl.privkey = "PRIVATE"
ssl.stek-file = "KEYS"
`}
