// An Express site with a Socket.IO server, both with their default settings.
const app = require("express")();
const server = require("http").createServer({ maxHeaderSize: 128 * 1024 }, app);
const io = new (require("socket.io").Server)(server);

const instance = { index: Number(process.env.CF_INSTANCE_INDEX), version: process.env.VERSION || "1" };

function describe(request, response) {
  let bytes = 0;
  request.on("data", (chunk) => (bytes += chunk.length));
  request.on("end", () =>
    response.json({
      ...instance,
      method: request.method,
      url: `${request.protocol}://${request.hostname}${request.originalUrl}`,
      path: request.originalUrl,
      headers: request.headers,
      body_bytes: bytes,
      client: request.ip,
    }),
  );
}

app.set("trust proxy", 1);
app.all("/slow", (request, response) => setTimeout(describe, request.query.s * 1000, request, response));
app.get("/page", (request, response) => response.send("<p>A paragraph.</p>\n".repeat(1000)));
app.get("/status/:code", (request, response) => response.status(Number(request.params.code)).send("from Express"));
app.get("/crash", () => process.exit(1));
app.get("/events", (request, response) => {
  response.type("text/event-stream").write("data: first\n\n");
});
app.get("/cookies", (request, response) => {
  for (const name of ["a", "b", "c", "d"]) response.cookie(name, "x".repeat(4000));
  response.send("set");
});
app.use(describe);
io.on("connection", (socket) => socket.on("describe", (reply) => reply(instance)));
setTimeout(() => server.listen(8080, process.env.ADDRESS || "0.0.0.0"), (process.env.DELAY_S || 0) * 1000);
