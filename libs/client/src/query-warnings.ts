import type { QueryOptions } from '#views';

/*
 * Two forms of a query select far more than their callers may expect. Programs of earlier releases rely on both, so neither can be refused.
 * The process is warned once of each, and told the form that refuses such input.
 */

/** Returns the warning for a prefix that is undefined, or for a lookup of one entry by null or a list. The options must have been checked. */
export const warningOfQuery = (options: QueryOptions): { readonly code: string; readonly message: string } | null => {
  const { where = {}, prefix, orderBy, limit, total } = options;
  if ('prefix' in options && prefix === undefined)
    return {
      code: 'TIDELINE_UNDEFINED_PREFIX',
      message:
        "find was given prefix: undefined, and so reads the keys of every prefix. If you mean that, give ''. For a tenant's keys, write where: { $key: op({ startsWith: prefix }) }, which refuses undefined",
    };
  if (limit !== 1 || total !== false || orderBy !== undefined) return null;
  const [[field, wanted] = [], ...others] = Object.entries<unknown>(where);
  const isWide = wanted === null || (Array.isArray(wanted) && wanted.length > 1 && typeof wanted[0] !== 'object');
  if (!isWide || others.length > 0) return null;
  return {
    code: 'TIDELINE_WIDE_LOOKUP',
    message: `first was given ${wanted === null ? 'null' : 'a list'} for ${field}, and returns any entry that matches. If you mean that, give an orderBy. For a value from a request, write { ${field}: op({ equals: value }) }, which refuses null and lists`,
  };
};

const warned = new Set<string>();

export const warnOfWideQuery = (options: QueryOptions): void => {
  const warning = warningOfQuery(options);
  if (warning === null || warned.has(warning.code)) return;
  warned.add(warning.code);
  process.emitWarning(warning.message, { type: 'TidelineWarning', code: warning.code });
};
