// A peer for tests/bench/websockets: Bun's WebSocket server is uWebSockets. Usage: bun server.mjs PORT
/* global Bun */
const topic = "watched";
let current = "";

async function publish(request, server) {
  current = await request.text();
  server.publish(topic, current);
  return new Response();
}

Bun.serve({
  hostname: "127.0.0.1",
  port: Number(process.argv[2]),
  development: false,
  // Not async, so that an upgrade doesn't pay for a promise.
  fetch(request, server) {
    if (request.method === "PUT") return publish(request, server);
    return server.upgrade(request) ? undefined : new Response(null, { status: 426 });
  },
  websocket: {
    perMessageDeflate: false,
    open(socket) {
      socket.subscribe(topic);
      socket.send(current);
    },
    message() {},
  },
});
