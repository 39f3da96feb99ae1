/**
 * These tests check that this build opens the data of the latest release. The earlier releases are
 * in releases/stored_test.ts, so that `deno task test` does not grow with each release.
 */

import { RELEASES } from "../releases/builds.ts";
import { declareStoredDataTests } from "../releases/stored_checks.ts";

declareStoredDataTests(RELEASES.at(-1)!);
