/** Guesses from its name and its type whether a column has secrets. A wrong yes costs the user one edit, whereas a wrong no copies them. */
import { snakeCaseOf } from '../table-shapes.js';
import type { DescribedColumn } from './described-tables.js';

/** These patterns are tried on a name in snake case. */
const SECRET = new RegExp(
  [
    'pass_?(word|wd|phrase|code)|credential|(secret|token)s?(_|$|hash|key)',
    '(api|access|private|signing|encryption|session|auth|license|master|ssh|reset|activation)_?keys?(_|$)',
    '(recovery|backup|reset|verification|confirmation|auth|authorization|access|security)_?codes?(_|$)',
    '(^|_)(pwd?|salt|[th]?otp|jwt|encrypted|cookies?|security_answer)(_|$)|(^|_)pass(_?hash)?$',
  ].join('|'),
);
/** These secrets are also stored as numbers. */
const SECRET_DIGITS =
  /(^|_)(pin|t?otp|cv[vc]2?|ssn|passcode|password|secret|social_security|credit_?card|(card|cc)_?(number|num|no)|(verification|security|reset)_code)(_(code|number|hash|digest))?$/;
/** Such a column says something about a secret, and does not have it. */
const ABOUT = /_(id|type|kind|name|count|status|at|algorithm|version|policy|symbol|address|endpoint)$/;

/** Only the table's name says what such a column has, as in `api_keys.key`. */
const GENERAL = /^(key|value|hash|digest)$/i;

/** Whoever has the id of a login's session is that user. These are the names of `express-session`'s stores, and of their kin. */
const SESSION_COLUMN =
  /session[^.]*\.(sid|sess)$|(^|\.|(user|auth|login|web|http|express|spring)_)sessions?\.(session_)?id$/;

const NUMBER_TYPE = /^(int[248]|numeric)$/;
const HARMLESS_TYPE = /^(bool|date|time(stamp)?(tz)?|interval|float[48]|money)$/;

/** Returns a name that says without its table what a column has. */
export const tellingNameOf = (table: string, column: string): string => {
  if (SESSION_COLUMN.test(snakeCaseOf(`${table}.${column}`))) return 'session_key';
  return GENERAL.test(column) ? `${table}_${column}` : column;
};

/** A column that refers to a secret has the same values, whatever its own name is. */
export const looksSecret = ({ name, repeats, type, labels }: DescribedColumn, table = ''): boolean =>
  labels.length === 0 &&
  !HARMLESS_TYPE.test(type) &&
  [tellingNameOf(table, name), ...repeats]
    .map((each) => snakeCaseOf(each).replace(/[^a-z\d]+/g, '_'))
    .some(
      (each) =>
        SECRET_DIGITS.test(each) ||
        (!NUMBER_TYPE.test(type) && SECRET.test(each.replace(/\d+$/, '')) && !ABOUT.test(each)),
    );
