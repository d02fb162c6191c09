// node socket_io_clients.js URL COUNT: connects clients with the default transports to 127.0.0.1,
// and prints one JSON list with the transport that each client ended up with, or its error.
const { io } = require("socket.io-client");
const [url, count] = process.argv.slice(2);
const address = { address: "127.0.0.1", family: 4 };
const lookup = (_, options, done) => (options.all ? done(null, [address]) : done(null, address.address, 4));
const agent = new (require("http").Agent)({ lookup });

function converse() {
  const socket = io(url, { reconnection: false, forceNew: true, agent });
  return new Promise((resolve) => {
    socket.on("connect_error", (error) => resolve(error.message));
    socket.on("disconnect", resolve);
    socket.on("connect", () => {
      const engine = socket.io.engine;
      const ask = () => socket.emit("describe", () => resolve(engine.transport.name));
      if (engine.transport.name === "websocket") ask();
      else engine.once("upgrade", ask);
    });
    setTimeout(resolve, 10000, "timeout");
  });
}

Promise.all(Array.from({ length: Number(count) }, converse)).then((results) => {
  console.log(JSON.stringify(results));
  process.exit();
});
