/** This module configures VitePress. tools/site/build.ts writes the pages and settings.json. */

import { defineConfigWithTheme, type MarkdownRenderer } from "vitepress";
import { search } from "./search.ts";
import settings from "./settings.json" with { type: "json" };
import type { ThemeConfig } from "./theme/lab_button.ts";
import { RESTORE_LANGUAGE } from "./theme/tabs.ts";

const { base, outDir, lab, sidebar } = settings;

/** Returns the anchor that GitHub gives to a heading, so that a link works in both places. */
function slugify(heading: string): string {
  return heading.toLowerCase().replaceAll(/[^\p{L}\d_\- ]/gu, "").replaceAll(
    " ",
    "-",
  );
}

/** Vue would evaluate whatever stands between double braces. */
function keepBraces({ renderer: { rules } }: MarkdownRenderer): void {
  for (const name of ["text", "code_inline"]) {
    const render = rules[name]!;
    rules[name] = (...parameters) => render(...parameters).replaceAll("{{", "&#123;&#123;");
  }
}

/** A target keeps VitePress's router from looking for a source file among its own pages. */
function leaveForSource({ renderer: { rules } }: MarkdownRenderer): void {
  const render = rules.link_open!;
  rules.link_open = (...parameters) =>
    render(...parameters).replace(
      `<a href="${base}source/`,
      `<a target="_self" href="${base}source/`,
    );
}

export default defineConfigWithTheme<ThemeConfig>({
  title: "trilog",
  description: "A replicated, durable queue for jobs and event streams, and a course on Raft.",
  base,
  outDir,
  srcDir: "pages",
  metaChunk: true,
  // tools/site/broken_links.ts also checks anchors, images and menus.
  ignoreDeadLinks: true,
  head: [["link", { rel: "icon", href: `${base}icon.svg` }], [
    "script",
    {},
    RESTORE_LANGUAGE,
  ]],
  markdown: {
    anchor: { slugify },
    // A heading such as `GET /topics/{topic}` would lose its end.
    attrs: { disable: true },
    theme: { light: "github-light-high-contrast", dark: "github-dark-default" },
    config: (renderer) => void renderer.use(keepBraces).use(leaveForSource),
  },
  themeConfig: {
    logo: { src: "/icon.svg", alt: "" },
    nav: [
      { text: "Start", link: "/operations/install.html" },
      { text: "Contents", link: "/contents.html" },
      {
        text: "Reference",
        link: "/reference/index.html",
        activeMatch: "^/reference/",
      },
      { text: "Course", link: "/course/index.html", activeMatch: "^/course/" },
      { text: "Lab", link: lab, target: "_blank" },
    ],
    sidebar,
    outline: [2, 3],
    search: { provider: "local", options: search },
    notFound: { quote: "The search finds pages that have moved." },
    lab,
  },
});
