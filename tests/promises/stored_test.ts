/**
 * These tests check that this build opens the data of the previous release. Its later feature levels
 * and the other releases are in `releases`, so that `deno task test` does not grow with each release.
 */

import { PREVIOUS_RELEASE } from "../releases/builds.ts";
import { declareBasicDataTests } from "../releases/stored_checks.ts";

declareBasicDataTests(PREVIOUS_RELEASE);
