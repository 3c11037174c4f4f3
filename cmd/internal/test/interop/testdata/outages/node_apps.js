// Applications of Node.js libraries: node_apps.js APPLICATION PORT DB
// outages_test.go describes the input and output. Like any Node.js program, this one exits on an unhandled rejection.
const http = require("http"), readline = require("readline"), {once} = require("events");
const [application, port, db] = [process.argv[2], ...process.argv.slice(3).map(Number)];
const host = "127.0.0.1", channel = `${application}:${db}`;

/** @param {number|string} number */
const done = number => console.log("done", String(number));

/**
 * Logs the client's connection errors, as the libraries' guides tell applications to.
 * @template {NodeJS.EventEmitter} T
 * @param {T} client
 * @returns {T}
 */
const logged = client => client.on("error", error => console.error(error.message));

/** @returns {import("ioredis").Redis} */
function ioredis() {
	const Redis = require("ioredis");
	return logged(new Redis(port, host));
}

/**
 * Each application starts its receiver, and returns the function that sends a number to it.
 * @type {Record<string, () => Promise<(number: number) => unknown>>}
 */
const applications = {
	async BullMQ() {
		const {Queue, QueueEvents, Worker} = require("bullmq"), options = {connection: {host, port, db}};
		const events = logged(new QueueEvents("jobs", {...options, lastEventId: "0"}));
		events.on("completed", ({returnvalue}) => done(returnvalue));
		logged(new Worker("jobs", async job => job.data, options));
		const queue = logged(new Queue("jobs", options));
		return number => queue.add("job", number);
	},
	async "socket.io"() {
		const {Server} = require("socket.io"), {createAdapter} = require("@socket.io/redis-adapter");
		const adapter = () => createAdapter(ioredis(), ioredis(), {key: channel});
		const listener = http.createServer().listen(0, host);
		await once(listener, "listening");
		new Server(listener, {adapter: adapter()});
		const client = require("socket.io-client").io(`http://${host}:${listener.address().port}`);
		await once(client.on("number", done), "connect");
		const otherServer = new Server({adapter: adapter()});
		return number => otherServer.emit("number", number);
	},
	async ioredis() {
		await ioredis().on("message", (_, number) => done(number)).subscribe(channel);
		const publisher = ioredis();
		return number => publisher.publish(channel, number);
	},
	async "node-redis"() {
		const connect = () => logged(require("redis").createClient({socket: {host, port}})).connect();
		await (await connect()).subscribe(channel, number => done(number));
		const publisher = await connect();
		return number => publisher.publish(channel, String(number));
	},
};

applications[application]().then(send => readline.createInterface({input: process.stdin}).on("line", async line => {
	try {
		await send(Number(line));
		console.log("accepted", line);
	} catch (error) {
		console.error(error);
		console.log("failed", line);
	}
}));
