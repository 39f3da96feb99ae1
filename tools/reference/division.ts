/**
 * This module divides a long generated page into a folder with one page for each section. The page
 * itself becomes an index. It keeps the anchor of every heading that has moved, beside a link to
 * its new place, because other documents name those anchors.
 */

import { basename, dirname, join, relative } from "node:path/posix";
import * as md from "./markdown.ts";

/** Maps the path of each file, from the root of the repository, to its text. */
export type Files = ReadonlyMap<string, string>;

interface Section {
  readonly title: string;
  /** The Markdown below the section's heading. */
  readonly body: string;
  /** The headings in the body, each with its number of `#`. */
  readonly headings: readonly { readonly depth: number; readonly text: string }[];
}

const CODE_BLOCK = /(^```[^]*?^```$)/m;

function outsideCode(markdown: string, change: (text: string) => string): string {
  return markdown.split(CODE_BLOCK).map((part, at) => at % 2 === 0 ? change(part) : part).join("");
}

function sectionOf(markdown: string): Section {
  const [title] = markdown.split("\n", 1);
  const body = markdown.slice(title.length).trim();
  const prose = body.split(CODE_BLOCK).filter((_, at) => at % 2 === 0).join("");
  const headings = [...prose.matchAll(/^(#+) (.*)$/gm)]
    .map(([, marks, text]) => ({ depth: marks.length, text }));
  return { title, body, headings };
}

/** Returns the index and the pages. A section without headings of its own stays in the index. */
export function divided(path: string, markdown: string): Files {
  const [opening, ...rest] = markdown.split(/^## /m);
  const sections = rest.map(sectionOf);
  const pathOf = ({ title, headings }: Section) =>
    headings.length === 0 ? path : join(path.replace(/\.md$/, ""), `${md.anchorOf(title)}.md`);
  const targets = new Map(
    sections.toReversed().flatMap((section) =>
      [section.title, ...section.headings.map(({ text }) => text)]
        .map((heading) => [md.anchorOf(heading), pathOf(section)] as const)
    ),
  );
  const relinked = (text: string, page: string) =>
    outsideCode(
      text,
      (prose) =>
        prose.replaceAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]+))?\)/g, (_, file, anchor) => {
          const target = file === "" ? targets.get(anchor) ?? path : join(dirname(path), file);
          const link = target === page ? "" : relative(dirname(page), target);
          return `](${link}${anchor === undefined ? "" : `#${anchor}`})`;
        }),
    );

  const [notices, name] = opening.split(/^# (.*)$/m);
  const index = sections.flatMap((section) => [
    `## ${section.title}`,
    pathOf(section) === path ? section.body : entries(section),
  ]);
  const pages = sections.filter((section) => pathOf(section) !== path).map((section) => {
    const body = outsideCode(section.body, (prose) => prose.replaceAll(/^##/gm, "#"));
    const origin = `Part of [${name}](${basename(path)}).`;
    const text = `${notices}# ${section.title}\n\n${origin}\n\n${body}\n`;
    return [pathOf(section), relinked(text, pathOf(section))] as const;
  });
  return new Map([[path, relinked(`${opening}${index.join("\n\n")}\n`, path)], ...pages]);
}

/** Returns a list with an item for each subject of a section, which also names its members. */
function entries({ headings }: Section): string {
  const items: { readonly subject: string; readonly links: string[] }[] = [];
  for (const { depth, text } of headings) {
    if (depth === 3 || items.length === 0) items.push({ subject: text, links: [] });
    const { subject, links } = items.at(-1)!;
    const label = text.startsWith(subject) && text !== subject
      ? text.slice(subject.length).replace(/^[. ]/, "")
      : text;
    links.push(`<a id="${md.anchorOf(text)}"></a>${md.linkTo(text, label)}`);
  }
  return items.map(({ links: [subject, ...members] }) =>
    `- ${subject}${members.length === 0 ? "" : `:\n  ${members.join(",\n  ")}`}`
  ).join("\n");
}
