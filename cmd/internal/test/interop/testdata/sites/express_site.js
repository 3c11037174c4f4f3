// An Express site: express_site.js PORT REDIS_URL
// sites_test.go describes its pages.
const express = require("express"), session = require("express-session");
const importInstalled = require("import-installed"), {createClient} = require("redis");

/**
 * @param {number} port
 * @param {string} url
 */
async function main(port, url) {
	const {RedisStore} = await importInstalled("connect-redis");
	const client = await createClient({url}).on("error", error => console.error(error.message)).connect();
	const sessions = session({store: new RedisStore({client}), secret: "only for this test", resave: false,
		saveUninitialized: false});
	const app = express();
	app.get("/plain", (_, response) => response.send("ok"));
	app.get("/cached", async (_, response) => {
		try {
			await client.setEx("fragment", 60, await client.get("fragment") ?? "html");
			response.send("ok");
		} catch {
			response.send("uncached");
		}
	});
	app.get("/session", sessions, (request, response) => {
		request.session.user = "visitor";
		request.session.save(error => response.status(error ? 500 : 200).send(error ? "no session" : "ok"));
	});
	app.listen(port, "127.0.0.1");
}

main(Number(process.argv[2]), process.argv[3]);
