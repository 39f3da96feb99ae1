/** Takes one state of a page in four looks: light and dark, wide and on a phone. */

import { join } from "@std/path";
import type { Browser, Page } from "playwright-core";
import { complaintsOf, OVERHANG } from "../browser.ts";

const SIZES = { wide: { width: 1440, height: 900 }, phone: { width: 390, height: 844 } } as const;
const THEMES = ["light", "dark"] as const;
const PATIENCE_MS = 40_000;
/** The nodes of a cut network take so long to drift apart. */
const DRIFT_MS = 700;
const DRAWN = "new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))";

export class Camera {
  /** What pages complained of, and those that are wider than their window. */
  readonly faults: string[] = [];
  private readonly complaints = new Map<Page, readonly string[]>();

  constructor(private readonly browser: Browser, private readonly folder: string) {}

  async open(url: string): Promise<Page> {
    const page = await this.browser.newPage({ viewport: SIZES.wide });
    page.setDefaultTimeout(PATIENCE_MS);
    this.complaints.set(page, complaintsOf(page));
    await page.goto(url);
    return page;
  }

  /** Waits until the page has `ready`; `shown` is scrolled into the window. */
  async shoot(page: Page, name: string, ready: string, shown: string | null = null): Promise<void> {
    await page.waitForSelector(ready);
    await page.waitForTimeout(DRIFT_MS);
    for (const [size, viewport] of Object.entries(SIZES)) {
      await page.setViewportSize(viewport);
      await page.evaluate(DRAWN);
      if (shown === null) await page.evaluate("scrollTo(0, 0)");
      else await page.locator(shown).first().evaluate((part) => part.scrollIntoView());
      if (await page.evaluate(OVERHANG) !== 0) this.faults.push(`${name} is too wide: ${size}`);
      for (const colorScheme of THEMES) {
        await page.emulateMedia({ colorScheme });
        const path = join(this.folder, `${name}-${size}-${colorScheme}.png`);
        await page.screenshot({ path, animations: "disabled" });
      }
    }
    await page.setViewportSize(SIZES.wide);
    // A server that was killed refuses the page's requests.
    const own = this.complaints.get(page)!.filter((text) => !text.startsWith("Failed to load"));
    this.faults.push(...own.map((text) => `${name}: ${text}`));
    console.log(name);
  }

  /** A state did not come: notes that, with what the page says instead. */
  async giveUp(part: string, thrown: Error): Promise<void> {
    const [page, complaints = []] = [...this.complaints].at(-1) ?? [];
    const said = await page?.innerText("body");
    this.faults.push(...complaints);
    this.faults.push(`${part}: ${thrown.message}\n${said?.slice(0, 1_500) ?? ""}`);
  }
}

/** Writes a page with all pictures in the folder, a row for each state; gives its path. */
export function writeIndex(folder: string): string {
  const files = [...Deno.readDirSync(folder)].map(({ name }) => name)
    .filter((name) => name.endsWith(".png")).sort();
  const states = Map.groupBy(files, (file) => file.replace(/-\w+-\w+\.png$/, ""));
  const rows = [...states].map(([state, own]) => {
    const pictures = own.map((file) => `<a href="${file}"><img height="300" src="${file}"></a>`);
    return `<h2>${state}</h2>${pictures.join(" ")}`;
  });
  const path = join(folder, "index.html");
  Deno.writeTextFileSync(path, `<!doctype html><title>States</title>${rows.join("\n")}`);
  return path;
}
