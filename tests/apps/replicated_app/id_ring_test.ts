/** This test checks the ring of request ids with good and with colliding hash functions. */

import { assertEquals } from "@std/assert";
import { hashOf, IdRing } from "../../../lib/apps/replicated_app/id_ring.ts";

const HASHES: Readonly<Record<string, (id: string) => number>> = {
  "their own hashes": hashOf,
  "one hash for all": () => 0,
  "a few buckets": (id) => hashOf(id) & ~0x1fffc,
  "equal high bits": (id) => hashOf(id) | ~0x1ffff,
};

for (const [name, hash] of Object.entries(HASHES)) {
  Deno.test(`a ring finds exactly its last ids, with ${name}`, () => {
    const capacity = 300;
    const ring = new IdRing(capacity);
    const placeOf = (number: number) => ring.indexOf(`id${number}`, hash(`id${number}`));
    for (let added = 0; added < 4 * capacity; added += 1) {
      assertEquals(placeOf(added), -1);
      assertEquals(ring.add(`id${added}`, hash(`id${added}`)), added % capacity);
      if (added % 7 !== 0) continue;
      const numbers = Array.from({ length: added + 1 }, (_, number) => number);
      const wrong = numbers.filter((number) =>
        placeOf(number) !== (number > added - capacity ? number % capacity : -1)
      );
      assertEquals(wrong, []);
    }
  });
}
