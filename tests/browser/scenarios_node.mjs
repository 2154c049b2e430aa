// The JavaScript client with the peculiarities of Node.js's fetch() and timers.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { scenario } from "./harness.mjs";
import { runNode } from "./scenarios_client.mjs";

scenario("client in Node.js: a retry leaves a dead connection to a proxy that offers HTTP/2", async () => {
  const directory = mkdtempSync(join(tmpdir(), "cairn-http2-"));
  const [key, cert] = [join(directory, "key.pem"), join(directory, "cert.pem")];
  const proxy = createSecureServer({ allowHTTP1: true });
  let dead_port;
  proxy.on("request", ({ socket }, response) => {
    dead_port ??= socket.remotePort;
    if (socket.remotePort !== dead_port) response.end('{"name":"k","value":"v","index":1}');
  });
  try {
    const subject = ["-subj", "/CN=proxy", "-addext", "subjectAltName=IP:127.0.0.1"];
    execFileSync("openssl", ["req", "-x509", "-newkey", "ed25519", "-noenc", "-keyout", key, "-out", cert, ...subject], {
      stdio: "pipe",
    });
    proxy.setSecureContext({ key: readFileSync(key), cert: readFileSync(cert) });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const script = `const { connect } = await import("cairn-client");
      const cairn = connect("https://127.0.0.1:${proxy.address().port}", { timeout: "20s" });
      console.log((await cairn.get("k")).value);`;
    assert.equal(await runNode(script, { NODE_EXTRA_CA_CERTS: cert }), "v\n");
  } finally {
    proxy.close();
    rmSync(directory, { recursive: true });
  }
});

scenario("client in Node.js: a call that outlasts its timeout prints no warning", async () => {
  const script = `const { connect } = await import("cairn-client");
    process.on("warning", ({ name }) => console.log(name));
    const fetch = () => new Promise((_, fail) => setTimeout(fail, 100, new TypeError("fetch failed")));
    console.log(await connect("http://127.0.0.1:1", { fetch, timeout: "50ms" }).get("k").catch(({ code }) => code));`;
  assert.equal(await runNode(script), "UNAVAILABLE\n");
});
