// A BullMQ queue with a constant backlog: bullmq_jobs.js fill|work|list PORT BACKLOG [WORKER_PORT]...
// jobqueue.go describes the three actions.
const {Queue, Worker} = require("bullmq"), Redis = require("ioredis");
const action = process.argv[2], [port, backlog, ...workerPorts] = process.argv.slice(3).map(Number);
const connection = {host: "127.0.0.1", port};
const queue = new Queue("jobs", {connection});
const job = number => ({name: "job", data: {number}, opts: {jobId: `job${number}`, removeOnComplete: true}});

function fail(error) {
	console.error(error.stack); // The whole error would include the text of a Lua script.
	process.exit(1);
}

// workUntil runs a worker with its own connections until the promise stopped resolves.
async function workUntil(stopped, connection, concurrency) {
	const producer = new Queue("jobs", {connection});
	const worker = new Worker("jobs", async ({data}) => {
		const next = job(data.number + backlog);
		await producer.add(next.name, next.data, next.opts);
		console.log(data.number);
	}, {connection, concurrency, lockDuration: 600000});
	worker.on("error", fail).on("failed", (_, error) => fail(error));
	await stopped;
	await worker.close();
	await producer.close();
}

const actions = {
	async fill() {
		// BullMQ runs one script per job, and each script is a separate commit. To save time, add only the first jobs
		// through BullMQ, and write the others in bulk as copies of job 0.
		const first = Math.min(backlog, 100), redis = new Redis(connection);
		await queue.addBulk(Array.from({length: first}, (_, i) => job(i)));
		const model = await redis.hgetall(queue.toKey("job0"));
		for (let from = first; from < backlog; from += 2000) {
			const jobs = Array.from({length: Math.min(2000, backlog - from)}, (_, i) => job(from + i));
			const batch = redis.multi();
			for (const {data, opts} of jobs) {
				batch.hset(queue.toKey(opts.jobId), {...model, data: JSON.stringify(data),
					opts: JSON.stringify({...JSON.parse(model.opts), ...opts})});
			}
			batch.lpush(queue.toKey("wait"), jobs.map(({opts}) => opts.jobId));
			for (const [error] of await batch.exec()) if (error) throw error;
		}
		await redis.quit();
	},
	async work() {
		const stopped = new Promise(resolve => process.once("SIGTERM", resolve));
		if (workerPorts.length === 0) await workUntil(stopped, connection, 10);
		else await Promise.all(workerPorts.map(port => workUntil(stopped, {...connection, port}, 1)));
	},
	async list() {
		for (let from = 0, count = await queue.getWaitingCount(); from < count; from += 5000) {
			const ids = await queue.getRanges(["wait"], from, from + 4999);
			console.log(ids.map(id => id.slice("job".length)).join("\n"));
		}
	},
};

actions[action]().then(() => queue.close()).catch(fail);
