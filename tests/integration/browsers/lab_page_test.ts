/**
 * These tests open the lab's page in a real browser. They check that it runs the same simulation as
 * the command, and that it is accessible.
 */

import { assert, assertEquals } from "@std/assert";
import type { Browser } from "../../support/packages.ts";
import { simulate } from "../../../lib/verify/sim/simulate.ts";
import { LESSONS } from "../../../lib/course/lab/engine/lessons.ts";
import { bundlePage } from "../../../lib/course/lab/deno_page.ts";
import { pageHtml } from "../../../lib/course/lab/page_html.ts";
import { referenceImplementation } from "../../../lib/course/scenarios/implementation.ts";
import { RaftCluster } from "../../../lib/course/scenarios/raft_cluster.ts";
import { record, type World } from "../../../lib/course/scenarios/world.ts";
import { failingSeed, staleReadPage } from "./failure_pages.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { assertAccessible, collectErrors, launch } from "../browser.ts";

const chromium = findChromium();

/** The time limit for the page, which allows for a browser on a busy machine. */
const PAGE_MS = 300_000;

interface Appearance {
  readonly colorScheme?: "light" | "dark";
  readonly width?: number;
  readonly reducedMotion?: "reduce" | "no-preference";
}

/**
 * Opens an exported page from a file. At the end of `await using`, the page must have had no
 * errors.
 */
async function openFile(
  browser: Browser,
  url: string,
  { colorScheme = "light", width = 1300, reducedMotion = "no-preference" }: Appearance,
) {
  const page = await browser.newPage({
    colorScheme,
    reducedMotion,
    viewport: { width, height: 900 },
  });
  page.setDefaultTimeout(PAGE_MS);
  const pageErrors = collectErrors(page);
  await page.goto(url);
  const close = async () => {
    assertEquals(pageErrors, []);
    await page.close();
  };
  return Object.assign(page, { [Symbol.asyncDispose]: close });
}

Deno.test({
  name: "the lab's page in Chromium",
  ignore: chromium === null,
  // The browser's pipes are managed by the library.
  sanitizeOps: false,
  sanitizeResources: false,
  async fn(test) {
    const file = await Deno.makeTempFile({ suffix: ".html" });
    const parts = await bundlePage();
    await Deno.writeTextFile(file, await pageHtml(parts));
    await using browser = await launch(chromium!);
    const open = async (fragment: string, look: Appearance = {}) => {
      const page = await openFile(browser, `file://${file}#${fragment}`, look);
      await page.waitForSelector(".ring");
      return page;
    };
    await test.step("a seed produces the same trace as in the command", async () => {
      const { traceHash } = await simulate(7, { options: { system: "atm" } });
      await using page = await open("world=sim&system=atm&seed=7&at=600000");
      assertEquals(await page.textContent(".ending code"), traceHash);
    });

    await test.step("it opens running and with its lessons in view, unless the link or the user objects", async () => {
      for (const width of [1300, 380]) {
        await using page = await open("", { width });
        await page.waitForSelector("button:text-is('Pause')");
        const lesson = page.locator(".lessons button").first();
        assert((await lesson.boundingBox())!.y < 300);
        await page.keyboard.press("k");
        await assertAccessible(page, `the opening at ${width}`);
        await lesson.click();
        await page.waitForSelector(".ring.picking");
      }
      for (const [link, reducedMotion] of [["", "reduce"], ["at=0", "no-preference"]] as const) {
        await using page = await open(link, { reducedMotion });
        assertEquals(await page.textContent(".transport .main"), "Play");
      }
    });

    await test.step("two runs that are compared have rings of the same size and position", async () => {
      for (const width of [1440, 1000, 390]) {
        await using page = await open("lesson=old-term&at=60000", { width });
        const [left, right] = await page.evaluate(`[...document.querySelectorAll(".ring")]
          .map((ring) => ring.getBoundingClientRect())
          .map(({ y, width, height }) => [y, width, height].map(Math.round))`);
        assertEquals(left, right, `at ${width}`);
      }
    });

    await test.step("the labels of the nodes are legible where the ring has least room", async () => {
      for (const width of [1280, 390]) {
        await using page = await open("lesson=old-term&at=60000", { width });
        await page.setViewportSize({ width, height: 800 });
        const pixels = await page.evaluate<number>(`[...document.querySelectorAll(".node text")]
          .filter((text) => text.checkVisibility())
          .map((text) => parseFloat(getComputedStyle(text).fontSize) * text.getScreenCTM().a)
          .reduce((least, size) => Math.min(least, size))`);
        assert(pixels >= 10, `${pixels} px at ${width}`);
      }
    });

    await test.step("Message returns while all nodes are down, and says why nothing happens", async () => {
      const crashes = ["n1", "n2", "n3"].map((node) => `do=100+crash+${node}`).join("&");
      await using page = await open(`nodes=3&${crashes}&at=1000`);
      await page.click("button:text-is('Message')");
      await page.waitForSelector(".trouble:has-text('No node has sent a message')");
    });

    await test.step("a seed can be typed while the run plays", async () => {
      await using page = await open("");
      await page.waitForSelector("button:text-is('Pause')");
      await page.getByLabel("Seed").selectText();
      await page.keyboard.type("4711", { delay: 100 });
      await page.keyboard.press("Enter");
      await page.waitForURL(/seed=4711/);
    });

    await test.step("a lesson continues after a reload, and shows no error or outcome of before", async () => {
      await using page = await open("nodes=99");
      await page.waitForSelector("p.trouble");
      await page.locator(".lessons button").first().click();
      await page.waitForSelector(".ring.picking");
      assertEquals(await page.locator("p.trouble").count(), 0);
      await page.selectOption(".transport select", "10");
      await page.locator(".question button").click();
      assert((await page.textContent(".verdict.wrong"))!.trim().startsWith("✗ Your answer was"));
      await page.waitForURL(/at=/);
      const chapter = await page.textContent(".lesson .source");
      await page.reload();
      assertEquals(await page.textContent(".lesson .source"), chapter);
      await page.click("button:text-is('Copy link')");
      await page.waitForSelector("button:text-matches('Copied|address bar')");
      await page.waitForSelector("button:text-is('Copy link')");
    });

    await test.step("it can be read in both themes and in a narrow window", async () => {
      const looks = [
        { colorScheme: "light", width: 1300 },
        { colorScheme: "dark", width: 1300 },
        { colorScheme: "dark", width: 380 },
      ] as const;
      for (const look of looks) {
        await using page = await open("lesson=election&at=1800", look);
        await page.focus(".node.leader");
        await page.keyboard.press("Enter");
        await page.waitForSelector(".inspector .buttons");
        await assertAccessible(page, JSON.stringify(look));
        const wide = await page.evaluate("document.documentElement.scrollWidth") as number;
        assert(wide <= look.width, `the page is ${wide} wide in a window of ${look.width}`);
      }
    });

    await test.step("a lesson has its picture and its logs in one screen, wide and on a phone", async () => {
      for (const [width, height] of [[1440, 900], [390, 844]]) {
        await using page = await open("lesson=election");
        await page.setViewportSize({ width, height });
        for (const lesson of Object.keys(LESSONS)) {
          await page.goto(`file://${file}#lesson=${lesson}&at=9900`);
          await page.waitForSelector(`select:has(option[value="${lesson}"]:checked)`);
          const boxes = await Promise.all(
            [".ring", ".logs", ".transport"].map((part) =>
              page.locator(part).first().boundingBox()
            ),
          );
          const [ring, logs, transport] = boxes.map((box) => box!);
          const seen = `${lesson} at ${width}: ${JSON.stringify(boxes)}`;
          assert(ring.y > 0 && ring.height >= 150 && logs.y >= ring.y + ring.height - 1, seen);
          assert(logs.y + logs.height <= transport.y, seen);
        }
      }
    });

    await test.step("a click on a node makes a prediction, the run checks it, and the next lesson follows", async () => {
      await using page = await open("lesson=election");
      await page.waitForSelector(".ring.picking");
      await page.selectOption("select[aria-label=Speed]", "10");
      await page.focus(".node >> nth=2");
      await page.keyboard.press("Enter");
      await page.waitForSelector(".verdict.wrong:has-text('Your answer was: n3')");
      await assertAccessible(page, "a verdict");
      await page.goto(`file://${file}#lesson=election&at=9900`);
      await page.click("button:has-text('Next lesson: A split vote')");
      await page.waitForSelector(".lesson:has-text('Two timers expire together')");
    });

    await test.step("dragging cuts a link or one direction, and the keyboard plays, steps and crashes", async () => {
      await using page = await open("nodes=3&at=3000");
      const drag = async (...nodes: readonly [from: number, to: number]) => {
        const [from, to] = await Promise.all(
          nodes.map((at) => page.locator(".node").nth(at).boundingBox()),
        );
        await page.mouse.move(from!.x + from!.width / 2, from!.y + from!.height / 2);
        await page.mouse.down();
        await page.mouse.move(to!.x + to!.width / 2, to!.y + to!.height / 2, { steps: 5 });
        await page.mouse.up();
      };
      await drag(0, 1);
      await page.waitForFunction("document.querySelectorAll('.link .cut').length === 2");
      await page.keyboard.down("Shift");
      await drag(1, 2);
      await page.keyboard.up("Shift");
      await page.waitForFunction("document.querySelectorAll('.link .cut').length === 3");
      await page.keyboard.press("e");
      await page.focus(".node");
      await page.keyboard.press("Enter");
      await page.click("text=Kill");
      await page.waitForSelector(".node.down");
      const before = await page.textContent("output");
      await page.keyboard.press("k");
      await page.waitForFunction((text) =>
        // deno-lint-ignore no-explicit-any
        (globalThis as any).document.querySelector("output").textContent !== text, before);
      const address = page.url();
      assert(/do=3\d{3}(\.\d+)?\+cut\+n1\+n2/.test(address), address);
    });

    await test.step("a seed that breaks an invariant opens at that moment", async () => {
      const directory = await Deno.makeTempDir({ prefix: "trilog-mistaken-" });
      const { code, stdout: text } = await failingSeed(directory, file);
      await Deno.remove(directory, { recursive: true });
      assertEquals(code, 10, text);
      const [, sentence] = /^trace \w+\n(.*, figure 2)$/m.exec(text)!;
      await using page = await open("");
      assertEquals(await page.textContent(".failure h2"), sentence);
      await page.click("button:text-is('Rewind')");
      await page.waitForFunction("document.querySelector('.failure') === null");
    });

    await test.step("a history that is not linearizable opens at the violation, in both themes", async () => {
      await Deno.writeTextFile(file, staleReadPage());
      for (const colorScheme of ["light", "dark"] as const) {
        await using page = await openFile(browser, `file://${file}`, { colorScheme, width: 1440 });
        const [bar, box] = await Promise.all(
          [".blocked .bar", ".scroll"].map((part) => page.locator(part).boundingBox()),
        );
        assert(bar!.x > box!.x && bar!.x < box!.x + box!.width, JSON.stringify([bar, box]));
        await assertAccessible(page, colorScheme);
      }
    });

    await test.step("a recorded failure is shown with what led to it", async () => {
      const scenario = {
        name: "a failure",
        run: async (world: World) => {
          const cluster = new RaftCluster(world, 3);
          await cluster.commitCommand("first", 3);
          throw new Error("it was to fail");
        },
      };
      const recording = await record(scenario, 1, referenceImplementation);
      await Deno.writeTextFile(file, await pageHtml({ ...parts, recording: recording! }));
      await using page = await open("");
      assertEquals(await page.textContent(".failure h2"), "it was to fail");
      assertEquals(await page.locator(".cell").count(), 3);
      await assertAccessible(page, "a recorded failure");
      await page.click("button:text-is('Rewind')");
      await page.click("button:text-is('Message')");
      await page.waitForSelector("svg.ring .message");
    });
    await Deno.remove(file);
  },
});
