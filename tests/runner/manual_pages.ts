/** This module lets the runner treat each page of the manual as a test file of its own. */

import { resolve, toFileUrl } from "@std/path";
import { allPages, readPage } from "../../tools/harness/manual_page.ts";
import { scriptOf } from "../integration/docs/script.ts";
import { ROOT } from "../../tools/harness/repository.ts";

export const PAGES_TEST = "tests/integration/docs/pages_test.ts";

export function pagesWithSteps(): string[] {
  return allPages().filter((page) => scriptOf(readPage(page)) !== "");
}

export function isPage(test: string): boolean {
  return test.endsWith(".md");
}

/** Returns the path of the module that declares the tests of a file or a page. */
export function moduleOfTest(test: string): string {
  return isPage(test) ? PAGES_TEST : test;
}

export function urlOfTest(test: string): string {
  const url = toFileUrl(resolve(ROOT, moduleOfTest(test)));
  if (isPage(test)) url.searchParams.set("page", test);
  return url.href;
}
