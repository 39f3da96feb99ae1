/**
 * This module configures the search, whose index is part of the site. VitePress sends the functions
 * in `miniSearch` to the browser as text, so they can use nothing outside their own bodies.
 */

import type { DefaultTheme } from "vitepress";

/** The files of the repository, and the lists of links, which would match every question. */
const UNSEARCHED = /^(repository\/|(index|contents|reference\/(index|library|python))\.md$)/;

export const search: DefaultTheme.LocalSearchOptions = {
  _render(markdown, environment, renderer) {
    if (UNSEARCHED.test(environment.relativePath)) return "";
    const text = markdown
      .replaceAll(/<section [^>]*data-borrowed>[^]*?<\/section>/g, "")
      .replaceAll(/^- <a id=.*(\n {2}.*)*/gm, "")
      .replaceAll(/<div role="tablist".*/g, "")
      // Highlighting is slow, and the index needs only the words.
      .replaceAll(/^( *```)\w+$/gm, "$1");
    return renderer.render(text, environment);
  },
  miniSearch: {
    options: {
      tokenize: (text) => text.replaceAll(/&#?\w+;/g, " ").split(/[^\p{L}\d_]+/u),
      /** Drops the words that every question has, and gives the forms of a word one stem. */
      processTerm(term) {
        const word = term.toLowerCase();
        const common =
          /^(|an?|and|are|be|by|can|do|does|for|how|i|if|in|is|it|its|my|of|on|or|should|that|the|this|to|what|when|why|with)$/;
        if (common.test(word)) return null;
        return word.replace(/(?<=..)(ies|ied)$/, "y").replace(
          /(?<=..[^s])s$/,
          "",
        )
          .replace(/(?<=...)(ing|ed)$/, "").replace(/(?<=...)e$/, "")
          .replace(/(?<=..)([lnpt])\1$/, "$1");
      },
    },
    searchOptions: {
      // The reader is still typing the last word.
      prefix: (_term, at, terms) => at === terms.length - 1,
      fuzzy: (term) => term.length > 5 && 1,
      boost: { title: 3, titles: 2, text: 1 },
      // A guide answers a question better than a list of flags, or a note on an earlier release.
      boostDocument: (id) => /\/(reference\/|tools\/bench|figures)/.test(id) ? 0.5 : 1,
    },
  },
};
