// The README's example for the browser's console.
import { readFile } from "node:fs/promises";
import { open, quickScenario, startCluster, until } from "./harness.mjs";

quickScenario("the README's WebSocket works in the dashboard's console", async (browser) => {
  const readme = await readFile(`${process.env.REPOSITORY}/README.md`, "utf8");
  const [, example, printed] = /```js\n(.*?)\n\/\/ (.*?)\n```/s.exec(readme);
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster);
  const withoutIndexes = (line) => line.replace(/"index".*/, "");
  const lines = [];
  page.on("console", (message) => lines.push(withoutIndexes(message.text())));
  const session = await page.context().newCDPSession(page);
  await session.send("Runtime.evaluate", { expression: example.replace("127.0.0.1:8080", new URL(cluster.base).host) });
  await until("the line of the README", () => lines.includes(withoutIndexes(printed)));
  await close();
});
