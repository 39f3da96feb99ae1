/** One damaged byte is never lost silently, and a clean stop loses no more than a kill. See one_byte.ts. */

import { oneDamagedByte } from "./one_byte.ts";

for (let seed = 1; seed <= 12; seed += 1) {
  Deno.test(`seed ${seed}: a damaged byte is reported, and a stop loses no more than a kill`, async () => {
    await oneDamagedByte(seed);
  });
}
