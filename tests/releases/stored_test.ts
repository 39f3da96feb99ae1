/**
 * These tests check that this build opens the data of all releases. The previous one is in
 * promises/stored_test.ts. Of a later one, CI opens only the data of its own feature level.
 */

import { IS_FULL_SWEEP } from "../runner/sweeps.ts";
import { PREVIOUS_RELEASE, RELEASES } from "./builds.ts";
import { declareLevel9Tests, declareStoredDataTests } from "./stored_checks.ts";

const previous = RELEASES.indexOf(PREVIOUS_RELEASE);

for (const release of RELEASES.slice(0, previous)) declareStoredDataTests(release);
for (const release of RELEASES.slice(previous + 1)) {
  if (IS_FULL_SWEEP) declareStoredDataTests(release);
  else declareLevel9Tests(release);
}
