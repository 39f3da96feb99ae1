/** This module is `trilog/testing` as the npm packages contain it. */

import { TrilogError } from "../../lib/base/errors.ts";
import { StepError } from "../../lib/client/workflows/step_error.ts";
import { PermanentError } from "../../lib/client/workers/job_errors.ts";
import { brandErrors } from "./brands.ts";

export * from "../../lib/client/testing/mod.ts";

brandErrors({ TrilogError, PermanentError, StepError });
