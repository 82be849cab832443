// The database's URL. No error may show more of it than its scheme and the name of an option, because of its password.

/** With these, other tools choose a schema or a database. pg ignores them. */
const PLACES = ["schema", "currentSchema", "current_schema", "search_path", "searchPath", "database", "dbname"];

/** Returns the URL without surrounding white space. It throws TypeError unless pg would read it as it was meant. */
export function checkUrl(given?: string): string {
  const text = String(given).trim();
  if (!/^postgres(ql)?:\/\//.test(text)) {
    const [scheme] = /^["']?[a-z][a-z0-9+.:-]*:(?=\/\/)/i.exec(text) ?? [];
    const hint = scheme ? `, not "${scheme}"` : "; with Prisma, give it as databaseUrl";
    throw new TypeError(`the database's URL must begin with postgres://${hint}`);
  }
  if (/^\w+:\/\/([^/?]*@)?[^/?@]*,[^/?@]*([/?]|$)/.test(text)) {
    throw new TypeError("the database's URL has several hosts, and pg takes one: use a name that follows the primary");
  }
  const url = parse(text) ?? parse(text.replace("@/", "@host/")); // pg allows a user without a host
  // After a raw /, ? or # in a password, the @ that ends it is in the path, in an option's name or in the fragment.
  if (!url || /@.*[/:]/.test(url.pathname) || [url.hash, ...url.searchParams.keys()].join().includes("@")) {
    throw new TypeError("the database's URL is invalid: percent-encode special characters in its user and password, " +
      "such as %40 for @, %2F for / and %23 for #");
  }
  for (const [name, value] of url.searchParams) {
    if (!PLACES.includes(name) || name === "schema" && value === "public") continue; // Prisma's usual URL has that
    throw new TypeError(`the database's URL has the option ${name}, which pg would ignore: remove it, and choose a ` +
      "schema with options=-c%20search_path%3DNAME, or a database with the URL's path");
  }
  return text;
}

function parse(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined; // the error holds the text
  }
}
