// Writes through the Sentinel client of node-redis, to database 1. sentinel_test.go describes the arguments and the
// output. The Sentinels get the password too, so that the access rules apply to the client's subscription.
const { createSentinel } = require("redis");
const { setTimeout: sleep } = require("node:timers/promises");

/**
 * @param {string} key
 * @param {string[]} ports
 */
async function main(key, ports) {
  const password = process.env.REDIS_PASSWORD;
  const client = createSentinel({
    name: "mymaster",
    sentinelRootNodes: ports.map((port) => ({ host: "127.0.0.1", port: Number(port) })),
    sentinelClientOptions: { password },
    nodeClientOptions: { password, database: 1 },
  });
  client.on("error", (error) => console.error(error.message));
  await client.connect();
  for (let n = 0; ; n++) {
    await client.sAdd(key, String(n)).then(() => console.log(n), (error) => console.error(error.message));
    await sleep(20);
  }
}

main(process.argv[2], process.argv.slice(3));
