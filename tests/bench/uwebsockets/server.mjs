// A peer for tests/bench/websockets: Bun's WebSocket server is uWebSockets. Usage: bun server.mjs PORT [CERTIFICATE KEY]
/* global Bun */
const current = new Map();

function set(server, topic, message) {
  current.set(topic, message);
  server.publish(topic, message);
}

function subscribe(socket, topic) {
  socket.subscribe(topic);
  socket.send(current.get(topic));
}

async function publish(request, server) {
  const text = await request.text();
  if (request.method === "PUT") set(server, "watched", text);
  else text.split("\n").forEach((message, number) => set(server, `watched${number}`, message));
  return new Response();
}

Bun.serve({
  hostname: "127.0.0.1",
  port: Number(process.argv[2]),
  development: false,
  tls: process.argv[3] && { cert: Bun.file(process.argv[3]), key: Bun.file(process.argv[4]) },
  // Not async, so that an upgrade doesn't pay for a promise.
  fetch(request, server) {
    if (request.method !== "GET") return publish(request, server);
    const data = request.url.slice(request.url.lastIndexOf("/") + 1);
    return server.upgrade(request, { data }) ? undefined : new Response(null, { status: 426 });
  },
  websocket: {
    perMessageDeflate: false,
    open(socket) {
      if (socket.data !== "stream") subscribe(socket, socket.data);
    },
    message(socket, text) {
      subscribe(socket, JSON.parse(text).subscribe.name);
    },
  },
});
