/** This module is `trilog/raft` as the npm packages contain it. */

import { TrilogError } from "../../lib/base/errors.ts";
import { brandErrors } from "./brands.ts";

export * from "../../lib/apps/library/mod.ts";

brandErrors({ TrilogError });
