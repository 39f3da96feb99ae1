/**
 * This module declares `trilog licences`, which prints the licence notices of trilog and of the
 * third-party code in it.
 */

import trilogLicence from "../LICENSE" with { type: "text" };
import thirdPartyLicences from "../lib/terminal/licences.txt" with { type: "text" };
import webPageLicences from "../lib/course/lab/page/LICENCES" with { type: "text" };
import { defineCommand } from "../lib/terminal/command.ts";

export const command = defineCommand({
  name: "licences",
  summary: "print the licences of trilog and of the third-party software it includes",
  examples: ["trilog licences", "trilog licences | less"],
  async run({ terminal }) {
    await terminal.print(
      [trilogLicence, thirdPartyLicences, webPageLicences].map((text) => text.trim()).join(
        "\n\n\n",
      ),
    );
    return 0;
  },
});
