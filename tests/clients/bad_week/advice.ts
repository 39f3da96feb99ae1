/** This module extracts commands from a finding, from an error message, or from the page that they name. */

import { assert, assertEquals } from "@std/assert";
import { partsOf, proseOf, readPage } from "../docs/page.ts";

const PLACEHOLDER = /\b[A-Z]{2,}\b/g;

export interface Instruction {
  readonly source: string;
  readonly text: string;
}

export class Advice {
  readonly commands: string[];
  private readonly prose: string;

  constructor(readonly source: string, prose: string, commands: string[] = []) {
    this.prose = prose.replaceAll(/\s+/g, " ");
    const quoted = Array.from(this.prose.matchAll(/`(.+?)`/g), ([, code]) => code);
    this.commands = [...commands, ...quoted.filter((code) => /^(trilog|restic)\b/.test(code))];
  }

  /** Reads a page, or one of its sections, without the hidden steps of the manual's tests. */
  static ofPage(link: string): Advice {
    const [path, anchor] = link.split("#");
    const isNamed = (section: string) =>
      section.split("\n")[0].toLowerCase().replaceAll(" ", "-") === anchor;
    const text = anchor ? readPage(path).split(/^## /m).find(isNamed) : readPage(path);
    assert(text, `the manual has no ${link}`);
    const commands = partsOf(text).flatMap(({ language, text }) => {
      const lines = text.replaceAll(/ *\\\n */g, " ").replaceAll(/ +# .*/g, "").trim().split("\n");
      if (language === "sh") return lines;
      return language === "console"
        ? lines.flatMap((line) => /^\$ (.*)/.exec(line)?.[1] ?? [])
        : [];
    });
    return new Advice(path.replace(/.*\//, ""), proseOf(text), commands);
  }

  /** Opens the one page that a message names. A page's own links are relative, and lead nowhere. */
  page(): Advice {
    const links = this.prose.match(/docs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [];
    assertEquals(links.length, 1, `${this.source} must name one page: ${this.prose}`);
    return Advice.ofPage(links[0]);
  }

  /** Returns the first command that contains `words`. Only its placeholders in capitals change. */
  command(words: string, values: Record<string, string> = {}): Instruction {
    const printed = this.commands.find((command) => command.includes(words));
    assert(printed, `${this.source} has no command with "${words}": ${this.prose}`);
    const text = printed.replaceAll(PLACEHOLDER, (name) => {
      assert(name in values, `the operator does not know ${name} in: ${printed}`);
      return values[name];
    });
    return { source: this.source, text };
  }

  /** Returns an instruction for something that no command of trilog can do, such as a rollback. */
  says(words: string): Instruction {
    assert(this.prose.includes(words), `${this.source} does not say "${words}": ${this.prose}`);
    return { source: this.source, text: `(${words})` };
  }
}
