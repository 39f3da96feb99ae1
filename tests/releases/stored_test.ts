/**
 * These tests check that this build opens the data of all earlier releases. The latest is in
 * promises/stored_test.ts.
 */

import { RELEASES } from "./builds.ts";
import { declareStoredDataTests } from "./stored_checks.ts";

for (const release of RELEASES.slice(0, -1)) declareStoredDataTests(release);
