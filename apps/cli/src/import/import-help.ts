/** The help of `tideline import`. The terminal wraps each line, and docs/reference/cli.md shows it as Markdown. */
export const IMPORT_SUMMARY =
  'append each value of a JSON or CSV file as a record, or restore a view export with --view';

export const IMPORT_HELP = `${IMPORT_SUMMARY}

The file may be a pipe, and may be gzipped. Its format is detected: JSON lines, a JSON array, CSV with commas, semicolons, tabs or | as separators, or the output of \`tideline tail\` or \`kcat -J\`. JSON numbers keep their digits.

The whole file is validated before anything is appended, with errors by line. That includes the schema of a declared topic, unless it has \`check: 'client'\`. A declared topic of values needs --key. An empty file is reported but is no error, since the log of an empty topic is exported as one. If an import is interrupted, the error gives an argument for --resume; resuming within five minutes appends no duplicates.

For a topic with unique or belongsTo, the last row of each key is also checked against the other rows and the stored entries, and a row is appended after those that it needs. Rows that need each other share one transaction of at most 4,096 writes in 64 partitions. This also holds with --view.

- A row that a later one replaces is appended too. If it breaks a constraint, it shares a transaction with the later row. If they do not fit in one, the import leaves it out and says so.
- In a topic that is its own parent, a deletion has no effect if the file writes the key again.
- The rows wait in a temporary file, which needs a few hundred bytes for each row beside the row itself. SQLITE_TMPDIR or TMPDIR names its folder.
- A file with a record that has a condition or clears the view cannot be checked ahead. The import says so, appends the rows in their order, and stops at one that breaks a constraint.

Rows that repeat a --key are reported, unless they are events or the topic has no view; the first 4 million keys are remembered. With --json the result is \`{topic, appended, repeatedKeys, unused}\`, or \`{view, appended, expired, leftOut}\`.

With --timestamp, each record gets the time of its row instead of the present. Retention and times to live still count from the import.

- The file must be sorted by that field, oldest first. An empty cell, and a time before 1970 or more than five minutes ahead, are refused.
- A number is ms since 1970. One that would be before March 1973 needs --timestamp-unit, as seconds do. A spreadsheet's 1.77E+12 is refused.
- A text is ISO 8601, or MongoDB's \`$date\`. Without a zone it needs --timezone, and a date alone is its midnight. In the hour that clocks repeat, the order of the rows decides, which is reported.
- CSV may have a spreadsheet's 3/14/2026 9:30 PM or 14.03.2026 21:30, under the rules for dates below.
- Exported records and kcat's messages keep their timestamps without this option. With it, the field is that of their JSON value, or else their own, such as \`logTime\`.

In a declared topic, rows follow the schema of its values, its only event, or the event of --type:

- A column or JSON member fills the field of its name, whatever its letter case, spaces, _ and -. Others are reported and stored as they are. A strict schema refuses them, except for the key and the timestamp.
- A cell gets its field's type, unless --column states one. Arrays and objects are JSON, and a column \`address.zip\` fills a nested field. Booleans are true, yes, t, y, 1, or Excel's WAHR, VRAI, VERDADERO, VERDADEIRO, VERO or WAAR, and their opposites. A field with \`z.preprocess\` is offered the text first. JSON keeps its own types.
- An empty cell is left out if the field is optional or has a default, which views and typed readers then fill in. Otherwise it is null or empty text, if that is allowed. With --column or --infer, null comes first. NA, NaN and NULL are empty unless text is allowed, and so is a null in JSON that is not allowed.
- Numbers may have a decimal comma and groups of thousands, and ISO dates another order. 1,234 and 01/02/2026 are refused unless other cells show what they mean, which is reported. A date with points begins with its day, and one whose order differs from most in its column is refused. Two-digit years and counts of days are refused.
- A field that becomes a Date, or takes only times with a zone, needs --timezone for a time without one, also in JSON. The time is stored in UTC. One that the clocks skip is refused, and one that they repeat is the earlier one, which is reported. A date alone stays as it is, which readers take for midnight in UTC. In JSON, 04/01/2027 is always refused.
- The types are known for zod, valibot, Yup and every validator that gives JSON Schema. For others, a field that the node refuses is tried with each type.

In CSV:

- Without a schema, cells are strings, also empty ones, unless --column or --infer is given. With either, an empty cell is null in every column but one that --column calls a string.
- With --column, NA and NaN are null, except in a string. A cell that does not fit its type is an error, also a number with a leading zero or a whole one beyond 2^53.
- --infer gives each other column the type that all its cells have, and reports it. Columns with 007, +49…, 1,5 or 64-bit ids keep their strings.
- A first row of plain words is taken for the header. If it has numbers, dates or ids like the rows below it, --header or --no-header is required.
- A last row that looks like a total is refused, unless \`--format csv\` is given.

In JSON:

- --infer turns MongoDB's \`$oid\`, \`$date\`, \`$binary\` and \`$number…\` into strings and numbers.
- One object that wraps an array is refused, unless \`--format values\` is given.

Files of other tools:

- pandas' \`to_csv\` and R's \`write.csv\`: a first column without a name is called 1, and a second column Other is called Other.1. R's NA is an empty cell. The decimal commas of \`write.csv2\` stay strings.
- R's \`write.table\` needs one of the separators above, and \`row.names = FALSE\` or \`col.names = NA\`.
- pandas' \`to_json\`: \`orient='records'\` gives rows. So does a whole frame (columns, index or split, up to 8 million characters) if --key names a column; its index is dropped. Without --key it is one record. \`orient='table'\` needs \`jq .data\`.
- \`mongoexport\`: lines, an array or CSV. \`--key _id\` takes an \`$oid\`. In CSV, an id stays \`ObjectId(…)\`.

With --view, the exported entries are written again and the view's other entries stay. Each gets its remaining time to live, and expired ones are skipped. A collection of more than 1 MiB is restored in several steps. Importing the same export again is safe.`;
