// Two socket.io servers with the Redis adapter, and one client on each: socketio.js PORT PORT
// pubsub_test.go describes the input and output.
const assert = require("assert"), http = require("http"), readline = require("readline");
const {once} = require("events"), {setTimeout: sleep} = require("timers/promises");
const Redis = require("ioredis"), {Server} = require("socket.io"), {io: connect} = require("socket.io-client");
const {createAdapter} = require("@socket.io/redis-adapter");

const hour = 3600 * 1000; // replaces the default timeouts, which can expire on a busy machine

async function start(port) {
	const [publisher, subscriber] = [0, 1].map(() => new Redis(port, {connectTimeout: hour}));
	for (const redis of [publisher, subscriber]) redis.on("close", () => assert.fail("a Redis connection was closed"));
	const listener = http.createServer().listen(0, "127.0.0.1");
	await once(listener, "listening");
	const adapter = createAdapter(publisher, subscriber, {requestsTimeout: hour});
	const server = new Server(listener, {adapter, pingTimeout: hour, connectTimeout: hour});
	await subscriber.ping(); // the adapter's subscriptions precede this command
	const client = connect(`http://127.0.0.1:${listener.address().port}`, {transports: ["websocket"], timeout: hour});
	const received = [];
	client.on("number", n => received.push(n));
	await once(client, "connect");
	return {server, client, received};
}

async function main() {
	const both = await Promise.all(process.argv.slice(2).map(port => start(Number(port))));
	const ids = both.map(({client}) => client.id).sort(), sent = [];
	for await (const _ of readline.createInterface({input: process.stdin})) {
		for (const {server} of both) {
			const ended = both.map(({client}) => once(client, "end"));
			for (let i = 0; i < 5; i++) server.emit("number", sent.push(sent.length) - 1);
			server.emit("end");
			await Promise.all(ended);
			for (const {received} of both) assert.deepEqual(received, sent);

			// fetchSockets counts the servers with PUBSUB NUMSUB, which learns of other proxies with a delay.
			let sockets;
			while ((sockets = await server.fetchSockets()).length < ids.length) await sleep(100);
			assert.deepEqual(sockets.map(socket => socket.id).sort(), ids);
		}
		console.log("ok");
	}
	process.exit(0);
}

main();
