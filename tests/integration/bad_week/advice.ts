/** This module extracts commands from a finding, from an error message, or from the page that they name. */

import { assert, assertEquals } from "@std/assert";
import { partsOf, proseOf, readPage } from "../../../tools/harness/manual_page.ts";

/** Capitals after a hyphen are an option, as in `kill -CONT`. */
const PLACEHOLDER = /(?<!-)\b[A-Z]{2,}\b/g;

/** A list has one value for each occurrence of its placeholder. */
type Values = Record<string, string | string[]>;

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
  command(words: string, values: Values = {}): Instruction {
    const printed = this.commands.find((command) => command.includes(words));
    assert(printed, `${this.source} has no command with "${words}": ${this.prose}`);
    return { source: this.source, text: filledIn(printed, values) };
  }

  /** Returns a flag that the prose names, with its value. */
  flag(name: string, values: Values = {}): string {
    const printed = this.prose.match(new RegExp(`${name} [\\w.:,]*\\w`));
    assert(printed, `${this.source} does not name ${name}: ${this.prose}`);
    return filledIn(printed[0], values);
  }

  /** Returns an instruction for something that no command of trilog can do, such as a rollback. */
  says(words: string): Instruction {
    assert(this.prose.includes(words), `${this.source} does not say "${words}": ${this.prose}`);
    return { source: this.source, text: `(${words})` };
  }
}

function filledIn(printed: string, values: Values): string {
  const unused = structuredClone(values);
  return printed.replaceAll(PLACEHOLDER, (name) => {
    const value = Array.isArray(unused[name]) ? unused[name].shift() : unused[name];
    assert(value !== undefined, `the operator does not know ${name} in: ${printed}`);
    return value;
  });
}
