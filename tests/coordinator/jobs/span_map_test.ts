/** These tests compare `SpanMap` with a simple model. */

import { assertEquals } from "@std/assert";
import { SpanMap } from "../../../lib/coordinator/jobs/table/span_map.ts";
import { Prng } from "../../../lib/base/prng.ts";

/** A model that stores one value per offset. */
class Plain {
  readonly values: { tag: number; value: number }[] = [];
  from = 0;

  spans(from = this.from, to = this.values.length) {
    const spans: { from: number; to: number; tag: number; value: number }[] = [];
    for (let at = Math.max(from, this.from); at < Math.min(to, this.values.length); at += 1) {
      const last = spans.at(-1);
      const { tag, value } = this.values[at];
      if (last?.tag === tag && last.value === value) last.to = at + 1;
      else spans.push({ from: at, to: at + 1, tag, value });
    }
    return spans;
  }
}

Deno.test("after any changes, the spans match a model with one value per offset", () => {
  const random = new Prng(7);
  for (let run = 0; run < 30; run += 1) {
    const map = new SpanMap();
    const plain = new Plain();
    const width = run % 3 === 0 ? 2_000 : 40;
    for (let step = 0; step < 400; step += 1) {
      const tag = random.below(3);
      const value = random.below(2);
      const present = plain.values.length - plain.from;
      const kind = random.below(10);
      if (kind < 3 || present === 0) {
        const count = 1 + random.below(width);
        map.append(plain.values.length + count, tag, value);
        for (let at = 0; at < count; at += 1) plain.values.push({ tag, value });
      } else if (kind < 9) {
        // Many changes of single offsets fill the chunks.
        const from = plain.from + random.below(present);
        const count = 1 + random.below(Math.min(plain.values.length - from, kind < 8 ? 3 : width));
        map.set(from, from + count, tag, value);
        plain.values.fill({ tag, value }, from, from + count);
      } else {
        plain.from += random.below(Math.min(present, 10) + 1);
        map.dropBefore(plain.from);
      }
      assertEquals([map.from, map.to], [plain.from, plain.values.length]);
      const from = plain.from + random.below(50);
      assertEquals([...map.spans(from, from + 60)], plain.spans(from, from + 60));
    }
    assertEquals([...map.spans()], plain.spans());
  }
});

Deno.test("a million offsets that differ from their neighbours are changed one by one", () => {
  const map = new SpanMap(5);
  map.append(1_000_005, 1, 0);
  for (let at = 5; at < 1_000_005; at += 2) map.set(at, at + 1, 2, 0);
  assertEquals(map.size, 1_000_000);
  assertEquals([...map.spans(700_000, 700_002)].map(({ tag }) => tag), [1, 2]);
  map.set(5, 1_000_005, 3, 1);
  assertEquals([...map.spans()], [{ from: 5, to: 1_000_005, tag: 3, value: 1 }]);
  map.dropBefore(2_000_000);
  assertEquals([map.from, map.to, map.size], [2_000_000, 2_000_000, 0]);
});

/** The classes of the tags 0 to 2 are the tags themselves. */
const CLASS_OF_TAG = Uint8Array.from({ length: 256 }, (_, tag) => tag % 3);

Deno.test("searches by class and value match the model while chunks split and merge", () => {
  const random = new Prng(11);
  const map = new SpanMap(0, CLASS_OF_TAG);
  const plain = new Plain();
  const values = () => ({ tag: random.below(3), value: random.below(50) });
  for (let step = 0; step < 150; step += 1) {
    for (let left = random.below(80); left > 0; left -= 1) {
      const { tag, value } = values();
      map.append(plain.values.push({ tag, value }), tag, value);
    }
    const from = random.below(plain.values.length);
    const to = Math.min(plain.values.length, from + 1 + random.below(step % 10 === 0 ? 900 : 3));
    const { tag, value } = values();
    map.set(from, to, tag, value);
    plain.values.fill({ tag, value }, from, to);
    const filter = { classes: random.between(1, 7), maxValue: random.below(50) };
    const matching = plain.values.map((value, offset) => ({ ...value, offset }))
      .filter(({ tag, value }) => (filter.classes >> tag & 1) === 1 && value <= filter.maxValue);
    assertEquals(map.measure(filter).count, matching.length);
    const next = matching.find(({ offset }) => offset >= from);
    assertEquals(map.find(filter, from, Infinity)?.from, next?.offset);
    const limit = random.pick([2, 20]);
    const oldest = map.lowest(filter, limit).flatMap(({ from, to }) =>
      Array.from({ length: to - from }, (_, at) => from + at)
    );
    matching.sort((left, right) => left.value - right.value);
    const expected = matching.slice(0, Math.max(limit, oldest.length));
    assertEquals(oldest, expected.map(({ offset }) => offset));
  }
  assertEquals([...map.spans()], plain.spans());
});

Deno.test("one unfinished offset does not keep the memory of the spans after it", () => {
  const map = new SpanMap();
  for (let offset = 0; offset < 50_000; offset += 1) map.append(offset + 1, 1 + offset % 2, 0);
  const fullBytes = map.allocatedBytes;
  for (let offset = 1; offset < 50_000; offset += 1) map.set(offset, offset + 1, 0, 0);
  assertEquals([map.size, Math.round(fullBytes / map.allocatedBytes)], [2, 98]);
});

Deno.test("the first span is the one that the generator yields first, also across chunks", () => {
  const map = new SpanMap();
  for (let offset = 0; offset < 1_500; offset += 1) map.append(offset + 1, 1 + offset % 2, 0);
  map.set(500, 530, 7, 3);
  for (let from = -1; from < 1_502; from += 1) {
    for (const to of [from, from + 1, from + 20, Infinity]) {
      assertEquals(map.firstSpan(from, to), map.spans(from, to).next().value ?? null);
    }
  }
});

Deno.test("the chunk of an emptied map serves one other map, without its content", () => {
  const [first, second] = [new SpanMap(), new SpanMap()];
  for (let end = 1; end <= 3; end += 1) first.append(end, end, end);
  assertEquals(first.lowestValue(1), 1);
  const [chunk] = first["chunks"];
  first.dropBefore(3);
  second.append(5, 8, 9);
  first.append(4, 6, 7);
  assertEquals([second["chunks"][0] === chunk, second.lowestValue(1)], [true, 9]);
  assertEquals([...second.spans()], [{ from: 0, to: 5, tag: 8, value: 9 }]);
  assertEquals([...first.spans()], [{ from: 3, to: 4, tag: 6, value: 7 }]);
});
