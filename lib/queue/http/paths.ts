/** PURE. Paths of routes, whose parts such as `{topic}` are parameters. */

/** What a path has in the places of a route's parameters; null where it is not that route's. */
export function parametersInPath(route: string, path: string): [string, string][] | null {
  const [wanted, given] = [route.split("/"), path.split("/")];
  if (wanted.length !== given.length) return null;
  const found: [string, string][] = [];
  for (const [at, part] of wanted.entries()) {
    // Names need no escapes: one that has any is refused as a name.
    if (part.startsWith("{") && given[at] !== "") found.push([part.slice(1, -1), given[at]]);
    else if (part !== given[at]) return null;
  }
  return found;
}
