// Sessions of express, rate-limiter-flexible and redlock, on two machines: node.js PORT PORT
const [here, there] = process.argv.slice(2).map(Number);
const Redis = require("ioredis"), {RateLimiterRedis} = require("rate-limiter-flexible"), Redlock = require("redlock");
const importInstalled = require("import-installed"), {createClient} = require("redis");

function check(what, ok) {
	if (ok) return;
	console.error(what);
	process.exit(1);
}

async function main() {
	const two = [here, there].map(port => new Redis(port, {db: 6}));
	await two[0].flushdb();
	const limits = two.map(storeClient => new RateLimiterRedis({storeClient, points: 5, duration: 60}));
	let allowed = 0;
	await Promise.all([...Array(40).keys()].map(i => limits[i % 2].consume("user").then(() => allowed++, e => {
		if (e instanceof Error) throw e;
	})));
	check(`5 of 40 requests a minute, not ${allowed}`, allowed === 5);

	const locks = two.map(client => new Redlock([client], {retryCount: 0}));
	const lock = await locks[0].lock("job", 30000);
	check("only one has the lock", await locks[1].lock("job", 30000).then(() => false, () => true));
	await lock.unlock();
	await (await locks[1].lock("job", 1000)).unlock();

	const {RedisStore} = await importInstalled("connect-redis");
	const connect = port => createClient({url: `redis://127.0.0.1:${port}/7`}).connect();
	const clients = await Promise.all([here, there].map(connect));
	const [one, other] = clients.map(client => new RedisStore({client}));
	for (let i = 0; i < 150; i++) await one.set("s" + i, {cookie: {}, user: i});
	check("all() has all sessions", (await other.all()).length === 150 && await other.length() === 150);
	await other.clear();
	check("clear() clears them", (await one.all()).length === 0);
	check("clear() leaves other databases", await two[0].dbsize() > 0);
	two.forEach(c => c.disconnect());
	await Promise.all(clients.map(c => c.quit()));
}

main().catch(e => check(e.stack, false));
