/** This test opens the dashboard in a real browser, through nginx with deploy/nginx.conf. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { eventually, freeAddress, ROOT, skippedIf } from "../../../tools/harness/harness.ts";
import { findChromium, findProgram } from "../../../tools/harness/programs.ts";
import { launch, openPage } from "../browser.ts";

const [chromium, nginx] = [findChromium(), findProgram("nginx", ["nginx"], ["-v"])];
const withPrograms = skippedIf(chromium === null || nginx === null);

/** Returns that configuration, with other addresses and inside a complete file. */
function configuration(directory: string, proxy: string, server: string): string {
  const site = Deno.readTextFileSync(join(ROOT, "deploy/nginx.conf"))
    .replace(/127\.0\.0\.1:(900\d|8080)/g, (_, port) => port === "8080" ? proxy : server);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((kind) => `${kind}_temp_path ${directory}/${kind};`).join(" ");
  return `daemon off; master_process off; pid ${directory}/pid; error_log stderr; events {}
    http { access_log off; ${paths} ${site} }`;
}

withPrograms.test("the dashboard works under the path of a proxy", async (harness) => {
  const [directory, proxy, listen] = [harness.temporaryDirectory(), freeAddress(), freeAddress()];
  const [tokenFile, configurationFile] = [join(directory, "token"), join(directory, "nginx.conf")];
  Deno.writeTextFileSync(tokenFile, "s3cret", { mode: 0o600 });
  Deno.writeTextFileSync(configurationFile, configuration(directory, proxy, listen));
  const flags = ["--listen", listen, "--data", join(directory, "data"), "--token-file", tokenFile];
  await harness.start("server", ...flags, "--no-start-closed").line("stderr", /^listening on/);
  harness.startCommand(nginx!, "-e", "stderr", "-c", configurationFile);
  const token = await harness.runOk(["token", "client", "--token-file", tokenFile]);
  const base = `http://${proxy}/queue/`;
  await eventually("the server is ready behind the proxy", async () => {
    const response = await fetch(`${base}health/ready`).catch(() => null);
    await response?.body?.cancel();
    return response?.ok;
  });
  await using browser = await launch(chromium!);
  const context = await browser.newContext();
  const requested: string[] = [];
  context.on("request", (request) => requested.push(request.url()));
  const { page } = await openPage(context, base);
  await page.fill("input[name=token]", token.trim());
  await page.click(".signin button");
  await page.waitForSelector("main.live .headline");
  await page.evaluate(
    `import("./dashboard/store.js").then(({ callApi }) => callApi("/topics"))`,
  );
  assertEquals(requested.filter((url) => !url.startsWith(base)), []);
  assertEquals((await context.cookies()).map(({ path }) => path), ["/queue"]);
  const other = await context.newPage();
  await other.goto(base);
  await other.waitForSelector("main.live .headline");
  await page.click(".signout");
  for (const tab of [page, other]) await tab.waitForSelector(".signin");
  assertEquals(await context.cookies(), []);
});
