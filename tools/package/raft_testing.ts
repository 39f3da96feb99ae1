/** This module is `trilog/raft/testing` as the npm packages contain it. */

import { TrilogError } from "../../lib/base/errors.ts";
import { SimulationError } from "../../lib/verify/machines/mod.ts";
import { brandErrors } from "./brands.ts";

export * from "../../lib/verify/machines/mod.ts";

brandErrors({ TrilogError, SimulationError });
