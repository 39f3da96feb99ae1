/** These tests open the data of the previous release that promises/stored_test.ts leaves out. */

import { PREVIOUS_RELEASE } from "./builds.ts";
import { declareLaterLevelTests } from "./stored_checks.ts";

declareLaterLevelTests(PREVIOUS_RELEASE);
