/** This test checks the style of the Python code in the repository, and the types of the package. */

import { findModernPython, runTool } from "../../../tools/harness/python_tools.ts";

const ignore = findModernPython() === null;

Deno.test("the Python package passes ruff and mypy", { ignore }, async () => {
  const folders = [".", "../tools", "../docs/example", "../tests"];
  await runTool(["ruff", "check", "--config", "pyproject.toml", ...folders]);
  await runTool(["ruff", "format", "--check", "--config", "pyproject.toml", ...folders]);
  await runTool(["mypy"]);
});
