/** This module lists the services that every manager runs besides its own. */

import { LevelOneGroups } from "../queue/compat/manager/level_1_groups.ts";
import type { ManagerExtension } from "../queue/manager/extension.ts";
import { serveRegistrations } from "../queue/registrations/manager_service.ts";

export const MANAGER_EXTENSIONS: readonly ManagerExtension[] = [
  (context) => new LevelOneGroups(context),
  serveRegistrations,
];
