/** This test checks that a search never rules out a batch in which a text matches. */

import { assert } from "@std/assert";
import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../../lib/base/prng.ts";
import { BatchScreen } from "../../../../lib/broker/search/batch_screen.ts";
import { ANY_JOB } from "../../../../lib/protocol/topics/search.ts";
import { JobMatcher } from "../../../../lib/protocol/topics/search_matching.ts";

const CHARACTERS = [...'aZk7 -."/\\<\n(üÉệßẞΣσςЖй山が한😀', "कि"];
const escaped = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
const ENCODERS = [
  (text) => text,
  (text) => JSON.stringify(text),
  (text) => JSON.stringify(text).replace(/[^ -~]|</g, escaped).replaceAll("/", "\\/"),
  (text) =>
    JSON.stringify(text).replace(/[^ -~]/g, (unit) => `\\u${escaped(unit).slice(2).toUpperCase()}`),
];

Deno.test("any part of a text passes the screen, in any case, composition and escaping", () => {
  const random = new Prng(1);
  for (let round = 0; round < 1_000; round += 1) {
    const characters = Array.from({ length: 8 }, () => random.pick(CHARACTERS));
    const stored = random.pick(ENCODERS)(
      characters.join("").normalize(random.pick(["NFC", "NFD"])),
    );
    const part = characters.slice(random.below(4), 4 + random.below(5)).join("");
    const filter = { ...ANY_JOB, text: random.pick([part, part.toLowerCase()]) };
    const screen = new BatchScreen(filter, false);
    assert(new JobMatcher(filter).hasText(stored), `${filter.text} does not match ${stored}`);
    assert(screen.mayMatch(utf8(stored), true), `${filter.text} is screened out of ${stored}`);
  }
  assert(!new BatchScreen({ ...ANY_JOB, text: "山田" }, false).mayMatch(utf8("山口"), true));
});

Deno.test("any part of a JSON text is found in any spacing, if the filter ignores that", () => {
  const random = new Prng(1);
  const tokens = '{|"order"|:|42|,|"a b"|:|[|"ü"|,|{|}|]|}'.split("|");
  const spaced = (parts) =>
    parts.reduce((text, part) => text + random.pick(["", " ", "\r\n\t "]) + part);
  for (let round = 0; round < 300; round += 1) {
    const stored = random.pick(ENCODERS)(spaced(tokens));
    const text = spaced(tokens.slice(random.below(7), 7 + random.below(8)));
    const filter = { ...ANY_JOB, text, ignoreSpacing: true };
    assert(new JobMatcher(filter).hasText(stored), `${text} does not match ${stored}`);
    assert(new BatchScreen(filter, false).mayMatch(utf8(stored), true), `${text} is screened out`);
  }
  assert(!new JobMatcher({ ...ANY_JOB, text: '"ab":', ignoreSpacing: true }).hasText('"a b":'));
});
