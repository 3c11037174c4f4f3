// Applications that know only their Redis URL: node_apps.js SENDERS_URL RECEIVERS_URL APPLICATION [SITE]
// outages_test.go describes the input and output. Like any Node.js program, this one exits on an unhandled rejection.
const assert = require("assert"), http = require("http"), readline = require("readline"), {once} = require("events");
const Redis = require("ioredis");
const [sendersURL, receiversURL, application, site] = process.argv.slice(2);

/** @param {number|string} number */
const done = number => console.log("done", String(number));

/**
 * Logs the client's connection errors, as the libraries' guides tell applications to.
 * @template {NodeJS.EventEmitter} T
 * @param {T} client
 * @returns {T}
 */
const logged = client => client.on("error", error => console.error(error.message));

/**
 * Each application starts its receiver, and returns the function that sends a number to it.
 * @type {Record<string, () => Promise<(number: number) => unknown>>}
 */
const applications = {
	async BullMQ() {
		const {Queue, QueueEvents, Worker} = require("bullmq"), options = {connection: {url: receiversURL}};
		const events = logged(new QueueEvents("jobs", {...options, lastEventId: "0"}));
		events.on("completed", ({returnvalue}) => done(returnvalue));
		logged(new Worker("jobs", async job => job.data, options));
		const queue = logged(new Queue("jobs", {connection: {url: sendersURL}}));
		return number => queue.add("job", number);
	},
	async "Socket.IO"() {
		const {Server} = require("socket.io"), {createAdapter} = require("@socket.io/redis-adapter");
		const adapter = url => createAdapter(logged(new Redis(url)), logged(new Redis(url)));
		const listener = http.createServer().listen(0, "127.0.0.1");
		await once(listener, "listening");
		new Server(listener, {adapter: adapter(receiversURL)});
		const browser = require("socket.io-client").io(`http://127.0.0.1:${listener.address().port}`);
		await once(browser.on("number", done), "connect");
		const otherServer = new Server({adapter: adapter(sendersURL)});
		return async number => {
			otherServer.emit("number", number);
			// fetchSockets waits for as many servers as PUBSUB NUMSUB counts, so a neighbor's subscriber would fail it.
			const sockets = await otherServer.fetchSockets();
			assert.deepEqual(sockets.map(socket => socket.id), [browser.id]);
		};
	},
	// The Laravel site at the URL SITE broadcasts. Like laravel-echo-server, the receiver subscribes to all channels.
	async Laravel() {
		const subscriber = logged(new Redis(receiversURL));
		subscriber.on("pmessage", (pattern, channel, message) => done(JSON.parse(message).data.number));
		await subscriber.psubscribe("*");
		return async number => {
			const response = await fetch(`${site}/?broadcast=${number}`);
			assert(response.ok, await response.text());
		};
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
