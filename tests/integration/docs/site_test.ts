/**
 * This test builds the site under a path, as GitHub Pages serves it, and reads it in Chromium. The
 * build fails on a broken link or anchor. The screenshots are in dist/site/screenshots.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { buildSite, OUTPUT } from "../../../tools/site/build.ts";
import { serveSite } from "../../../tools/site/server.ts";
import { findChromium, findProgram } from "../../../tools/harness/programs.ts";
import { launch } from "../browser.ts";
import { QUESTIONS } from "../site/questions.ts";
import { Reader, WIDTHS } from "../site/reader.ts";

const BASE = "/trilog/";
const [chromium, npm] = [findChromium(), findProgram("npm")];

type Check = (reader: Reader, device: string) => Promise<void>;

const AT_EVERY_WIDTH: Readonly<Record<string, Check>> = {
  async "the home page leads to the queue, and the menu to other pages"(
    reader,
    device,
  ) {
    const { page } = reader;
    await reader.visit("");
    await reader.inspect(`home-${device}`);
    await page.getByRole("link", { name: "Install trilog" }).click();
    await reader.assertHeading("Install");
    if (device === "phone") {
      await page.getByRole("button", { name: "Menu" }).click();
    }
    await page.locator(".VPSidebar").getByRole("link", {
      name: "Retries and failures",
    }).click();
    await reader.assertHeading("Retries and failures");
    if (device === "phone") {
      await page.getByRole("button", { name: "On this page" }).click();
    }
    await page.locator(".outline-link:visible", { hasText: "Dead jobs" })
      .click();
    await page.waitForURL(/retries\.html#dead-jobs$/);
  },

  async "a result of the search opens its section"(reader, device) {
    await reader.search("disk is full");
    await reader.inspect(`search-${device}`);
    await reader.page.locator("a.result", { hasText: "A disk is full" }).first().click();
    await reader.page.waitForURL(/troubleshooting\.html#a-disk-is-full$/);
  },

  async "the tabs remember the language on other pages and after a reload"(
    reader,
    device,
  ) {
    await reader.visit("jobs/");
    await reader.assertLanguage("TypeScript");
    await reader.chooseTab("Python");
    await reader.assertLanguage("Python");
    await reader.inspect(`tabs-${device}`);
    await reader.visit("course/");
    await reader.assertLanguage("Python");
    await reader.page.getByRole("tab", { name: "Python" }).first().press(
      "ArrowRight",
    );
    await reader.assertLanguage("Go");
    await reader.page.locator(".VPDoc .pager-link.prev").click();
    await reader.assertHeading("Managers and brokers");
    await reader.page.goBack();
    await reader.assertLanguage("Go");
    // This page has no examples in Go.
    await reader.visit("jobs/steps.html");
    await reader.assertLanguage("TypeScript");
  },
};

const ON_A_DESKTOP: Readonly<Record<string, Check>> = {
  async "one of the first three results answers each question of a new user"(
    reader,
  ) {
    const unanswered: string[] = [];
    for (const [question, answers] of Object.entries(QUESTIONS)) {
      const results = await reader.search(question);
      const isAnswer = (result: string) =>
        answers.includes(result) || answers.includes(result.split("#")[0]);
      if (!results.some(isAnswer)) {
        unanswered.push(`${question} ${results.join(" ")}`);
      }
    }
    assertEquals(unanswered, []);
  },

  async "the pictures follow the theme that the reader chooses"(reader) {
    const { page } = reader;
    const picture = () => page.locator(".vp-doc img:visible").first().getAttribute("src");
    await reader.visit("operations/monitoring.html");
    assertStringIncludes((await picture())!, "-light.png");
    await page.locator(".VPSwitchAppearance:visible").click();
    await page.waitForSelector("html.dark");
    assertStringIncludes((await picture())!, "-dark.png");
    await reader.visit("repository/DESIGN.html");
    await page.waitForSelector(".diagram svg");
  },

  async "an anchor that has moved leads to its new page"({ page, site }) {
    await page.goto(`${site}reference/library.html#queueadd`);
    await page.waitForURL(/library\/queues\.html#queueadd$/);
  },

  async "a link to a source file shows that file"(reader) {
    await reader.visit("recipes.html");
    await reader.page.getByRole("link", { name: "A workflow", exact: true }).click();
    await reader.assertHeading("docs/orders/worker.ts");
    assertStringIncludes(await reader.page.innerText("pre"), 'from "trilog"');
  },

  async "the lab runs"(reader) {
    await reader.visit("");
    const [lab] = await Promise.all([
      reader.page.context().waitForEvent("page"),
      reader.page.getByRole("link", { name: "Open the lab" }).click(),
    ]);
    await lab.waitForSelector(".ring");
    await lab.goto(
      `${lab.url().split("#")[0]}#world=sim&system=atm&seed=7&at=600000`,
    );
    await lab.reload();
    assert(
      await lab.textContent(".ending code"),
      "the simulation has not ended",
    );
  },
};

let built: Promise<unknown> | null = null;
const buildOnce = () => built ??= buildSite(BASE);

Deno.test("the site is built", { ignore: npm === null }, async () => {
  await buildOnce();
});

Deno.test({
  name: "the manual as a site",
  ignore: npm === null || chromium === null,
  // The browser's pipes are managed by the library.
  sanitizeOps: false,
  sanitizeResources: false,
  async fn(test) {
    await buildOnce();
    await using server = serveSite(OUTPUT, BASE, 0);
    await using browser = await launch(chromium);
    const site = `http://127.0.0.1:${server.addr.port}${BASE}`;
    for (const [device, width] of Object.entries(WIDTHS)) {
      await using reader = await Reader.open(browser, site, width);
      const checks = {
        ...AT_EVERY_WIDTH,
        ...device === "desktop" && ON_A_DESKTOP,
      };
      for (const [name, check] of Object.entries(checks)) {
        await test.step(`${device}: ${name}`, () => check(reader, device));
      }
    }
  },
});
