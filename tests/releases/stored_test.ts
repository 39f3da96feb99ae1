/** This build opens the data of all releases. The previous one is in promises/stored_test.ts. */

import { PREVIOUS_RELEASE, RELEASES } from "./builds.ts";
import { declareStoredDataTests } from "./stored_checks.ts";

for (const release of RELEASES) if (release !== PREVIOUS_RELEASE) declareStoredDataTests(release);
