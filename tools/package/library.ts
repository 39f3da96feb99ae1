/** This module is the client library as the npm packages contain it. */

import * as library from "../../lib/client/mod.ts";
import { brandErrors } from "./brands.ts";

export * from "../../lib/client/mod.ts";

brandErrors(library);
