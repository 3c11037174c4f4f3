// Batch operations of ioredis and node-redis: client.js LIBRARY PORT DB
// batch_client_test.go describes the input and output.
const readline = require("readline");

/** @typedef {{values?: (string|null)[], stored?: string[], error?: string}} Result */
/** @typedef {Record<string, (keys: string[]) => Promise<Result>>} Operations */

const [library, port, db] = process.argv.slice(2);
const url = `redis://127.0.0.1:${port}/${db}`;

/**
 * Adds a SET for each key to a pipeline or transaction.
 * @template {{set(key: string, value: string): Batch}} Batch
 * @param {Batch} batch
 * @param {string[]} keys
 * @returns {Batch}
 */
const withSets = (batch, keys) => keys.reduce((batch, key) => batch.set(key, `${db}:${key}`), batch);

/** @type {(keys: string[], replies: unknown[]) => Result} */
const stored = (keys, replies) => ({stored: keys.filter((_, i) => replies[i] === "OK")});

/** @type {(client: {get(key: string): Promise<string|null>}, keys: string[]) => Promise<Result>} */
async function getEach(client, keys) {
  const values = [];
  for (const key of keys) values.push(await client.get(key));
  return {values};
}

/** @type {Record<string, () => Promise<Operations>>} */
const libraries = {
  async ioredis() {
    const Redis = require("ioredis");
    const client = new Redis(url).on("error", console.error);
    /** @type {(results: [Error|null, unknown][]) => unknown[]} */
    const replies = results => results.map(([error, reply]) => error ?? reply);
    return {
      "get": keys => getEach(client, keys),
      "multi-get": async keys => ({values: await client.mget(keys)}),
      "pipeline": async keys => stored(keys, replies(await withSets(client.pipeline(), keys).exec())),
      "transaction": async keys => stored(keys, replies(await withSets(client.multi(), keys).exec())),
    };
  },
  async "node-redis"() {
    const client = await require("redis").createClient({url}).on("error", console.error).connect();
    return {
      "get": keys => getEach(client, keys),
      "multi-get": async keys => ({values: await client.mGet(keys)}),
      "pipeline": async keys => stored(keys, await withSets(client.multi(), keys).execAsPipeline()),
      "transaction": async keys => stored(keys, await withSets(client.multi(), keys).exec()),
    };
  },
};

libraries[library]().then(async operations => {
  for await (const line of readline.createInterface({input: process.stdin})) {
    const [name, ...keys] = line.split(" ");
    console.log(JSON.stringify(await operations[name](keys).catch(error => ({error: String(error)}))));
  }
  process.exit();
});
