// Writes through ioredis's Sentinel client. sentinel_test.go describes the arguments and the output.
const Redis = require("ioredis");
const { setTimeout: sleep } = require("node:timers/promises");

/**
 * @param {string} key
 * @param {string[]} ports
 */
async function main(key, ports) {
  const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
  const client = new Redis({ name: "mymaster", sentinels, password: process.env.REDIS_PASSWORD });
  client.on("error", (error) => console.error(error.message));
  for (let n = 0; ; n++) {
    await client.sadd(key, n).then(() => console.log(n), (error) => console.error(error.message));
    await sleep(20);
  }
}

main(process.argv[2], process.argv.slice(3));
