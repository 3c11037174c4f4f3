// An Express site: express_site.js PORT. login_sites_test.go describes its page.
const app = require("express")();

app.use(require(`${process.env.SITE}/logins.js`));
app.get("/", (request, response) => {
	if ("login" in request.query) {
		request.session.user = "member";
	}
	request.session.visits = (request.session.visits ?? 0) + 1;
	response.send(request.session.user ?? "stranger");
});
app.listen(Number(process.argv[2]), "127.0.0.1");
