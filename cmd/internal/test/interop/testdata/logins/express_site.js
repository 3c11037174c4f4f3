// An Express site: express_site.js PORT. login_sites_test.go describes its page.
const {writeFileSync} = require("node:fs");
const {setTimeout} = require("node:timers/promises");
const importInstalled = require("import-installed");
const app = require("express")();

/**
 * @param {string} url
 * @returns {Promise<import("express").RequestHandler>}
 */
async function defaultSessions(url) {
	const {RedisStore} = await importInstalled("connect-redis");
	const client = require("redis").createClient({url});
	client.on("error", error => console.error(error.message)).connect();
	return require("express-session")({store: new RedisStore({client}), secret: process.env.SESSION_SECRET,
		resave: false, saveUninitialized: false, name: "shop_login", cookie: {maxAge: 30 * 86400_000}});
}

const sessions = process.env.CONTROL ? defaultSessions(process.env.CONTROL) :
	require(`${process.env.SITE}/logins.mjs`).default;
app.use(async (request, response, next) => (await sessions)(request, response, next));
app.get("/", async (request, response, next) => {
	if ("login" in request.query) {
		request.session.user = "member";
	}
	if ("logout" in request.query) {
		request.session.destroy(error => error ? next(error) : response.send("stranger"));
		return;
	}
	request.session.visits = (request.session.visits ?? 0) + 1;
	if ("slow" in request.query) {
		writeFileSync(`${process.env.SITE}/slow`, "");
		await setTimeout(1000 * Number(request.query.slow));
	}
	response.send(request.session.user ?? "stranger");
});
app.listen(Number(process.argv[2]), "127.0.0.1");
