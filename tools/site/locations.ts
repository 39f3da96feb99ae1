/** This module decides where each file of the repository appears on the site. */

export const INDEX = "docs/README.md";
export const LAB = "/lab/play.html";

export function isImage(path: string): boolean {
  return /\.(png|svg)$/.test(path);
}

/** Returns the path of a file's or a folder's page, or that of an image, from the site's root. */
export function locationOf(path: string): string {
  if (path === INDEX) return "/contents.html";
  // VitePress and GitHub Pages omit names that begin with a dot.
  const name = `/${path}`.replaceAll("/.", "/dot-").replaceAll(
    /[^\w./-]/g,
    "-",
  );
  if (!isImage(path) && !path.endsWith(".md")) return `/source${name}.html`;
  const location = path.startsWith("docs/") ? name.slice("/docs".length) : `/repository${name}`;
  return location.replace(/\/README\.md$/, "/index.md").replace(
    /\.md$/,
    ".html",
  );
}
