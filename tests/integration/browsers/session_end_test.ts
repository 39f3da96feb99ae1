/**
 * A marker in a job's input must leave the browser when the session that loaded it ends, however it
 * ends. The test searches the document, web storage and the whole heap, so it finds any cache.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { type Harness, skippedIf } from "../../../tools/harness/harness.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { Client } from "../../../lib/client/mod.ts";
import type { BrowserContext, Page } from "../../support/packages.ts";
import { launch, openPage, skipInFirefox } from "../browser.ts";

const path = findChromium();
const PASSWORD = "a-password-for-this-test";
const MARKER = "12 Quince Lane";

/** Starts a server with a marked job, which `root` and `clerk` may read and `viewer` may not. */
async function serverWithMarker(harness: Harness) {
  const servers = new Servers(harness, 1);
  await servers.started(1);
  const client = Client.unconnected({ bootstrap: servers.addresses });
  await client.workflow("orders", { version: 1 }).add({ email: "ann@example.com", street: MARKER });
  await client.close();
  const file = join(harness.temporaryDirectory(), "password");
  Deno.writeTextFileSync(file, PASSWORD, { mode: 0o600 });
  const asRoot = (...words: string[]) =>
    servers.cluster.runOk([...words, "--user", "root", "--password-file", file]);
  await servers.cluster.runOk(["user", "add", "root", "--admin", "--new-password-file", file]);
  await asRoot("user", "add", "viewer", "--new-password-file", file);
  await asRoot("user", "add", "clerk", "--admin", "--new-password-file", file);
  return { url: `http://${servers.addresses[0]}/`, asRoot, file };
}

async function signIn(page: Page, user: string): Promise<void> {
  await page.fill("input[name=user]", user);
  await page.fill("input[name=token]", PASSWORD);
  await page.click(".signin button");
  await page.waitForSelector(".signout");
}

/** Only Chromium lets a test read its heap. */
const READS_HEAP = !skipInFirefox("the search of the heap");
const SHOWN_IN = READS_HEAP ? ["document", "heap"] : ["document"];

async function heapOf(page: Page): Promise<string> {
  const debugging = await page.context().newCDPSession(page);
  let heap = "";
  debugging.on("HeapProfiler.addHeapSnapshotChunk", ({ chunk }) => heap += chunk);
  await debugging.send("HeapProfiler.takeHeapSnapshot");
  await debugging.detach();
  return heap;
}

/** Returns the places of a tab that hold the marker. */
async function placesWithMarker(page: Page): Promise<string[]> {
  const heap = READS_HEAP ? await heapOf(page) : "";
  const stored = "JSON.stringify([localStorage, sessionStorage, history.state, location.href])";
  const places = { document: await page.content(), heap, storage: await page.evaluate(stored) };
  return Object.entries(places).filter(([, text]) => String(text).includes(MARKER))
    .map(([place]) => place);
}

/**
 * Collects the texts by which the document shows a refused request as a failure. A banner about a
 * silent server is left out, because a loaded machine can cause one.
 */
async function watchForOutages(page: Page): Promise<string[]> {
  const texts: string[] = [];
  await page.exposeFunction("report", (text: string) => texts.push(text));
  await page.evaluate(`new MutationObserver(() => {
    const text = document.querySelector("main .note.failed")?.textContent;
    if (text) report(text);
  }).observe(document.body, { childList: true, subtree: true })`);
  return texts;
}

interface Scene {
  readonly page: Page;
  readonly context: BrowserContext;
  readonly url: string;
  /** The file with the password of all users. */
  readonly file: string;
  readonly asRoot: (...words: string[]) => Promise<string>;
}

/** Each function ends the session of `clerk`, and returns when `viewer` has the tab. */
const ENDINGS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  async "a sign-out, and the back button"({ page }) {
    await page.click(".signout");
    await signIn(page, "viewer");
    await page.goBack();
  },
  async "a sign-out in another tab while a response is in flight"({ page, context, url }) {
    const [fetched, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    await page.route("**/jobs/search", async (route) => {
      const response = await route.fetch();
      fetched.resolve();
      await released.promise;
      await route.fulfill({ response });
    }, { times: 1 });
    await page.click(".search button:text-is('Find')");
    await fetched.promise;
    await (await openPage(context, url)).page.click(".signout");
    await page.waitForSelector(".signin");
    released.resolve();
    await signIn(page, "viewer");
  },
  async "a sign-out while the tab shows another site"({ page, context, url }) {
    await page.goto("data:text/html,elsewhere");
    await (await openPage(context, url)).page.click(".signout");
    await page.goBack();
    await signIn(page, "viewer");
  },
  async "the loss of the cookie"({ page, context }) {
    await context.clearCookies();
    await signIn(page, "viewer");
  },
  async "another user's sign-in of which no tab is told"({ page }) {
    const authorization = `Basic ${btoa(`viewer:${PASSWORD}`)}`;
    const headers = { authorization, "content-type": "application/json" };
    const options = JSON.stringify({ method: "POST", headers, body: "{}" });
    await Promise.all([
      page.waitForEvent("load"),
      page.evaluate(`void fetch("session", ${options})`),
    ]);
  },
  async "a changed password"({ page, asRoot, file }) {
    await asRoot("user", "password", "clerk", "--new-password-file", file);
    await signIn(page, "viewer");
  },
  async "the removal of the user"({ page, asRoot }) {
    await asRoot("user", "remove", "clerk");
    await signIn(page, "viewer");
  },
};

skippedIf(path === null).test(
  "nothing that a page has loaded outlives its session",
  async (harness) => {
    const { url, asRoot, file } = await serverWithMarker(harness);
    await using browser = await launch(path!);
    for (const [ending, end] of Object.entries(ENDINGS)) {
      await using context = await browser.newContext();
      const { page } = await openPage(context, `${url}#/jobs`);
      await signIn(page, "clerk");
      await page.getByRole("searchbox", { name: /Find a job/ }).fill("ann@example.com");
      await page.keyboard.press("Enter");
      await page.waitForSelector("text=Quince");
      assertEquals(await placesWithMarker(page), SHOWN_IN, `before ${ending}`);
      const outages = await watchForOutages(page);
      await end({ page, context, url, asRoot, file });
      await page.waitForSelector("main.live section, main.live .note");
      assertEquals(await placesWithMarker(page), [], `after ${ending}`);
      assertEquals(outages, [], ending);
    }
  },
);
