/** The help of `tideline import`. The terminal wraps each line, and docs/reference/cli.md shows it as Markdown. */
export const IMPORT_SUMMARY =
  'append each value of a JSON or CSV file as a record, or restore a view export with --view';

export const IMPORT_HELP = `${IMPORT_SUMMARY}

The file may be a pipe, and may be gzipped. Its format is detected: JSON lines, a JSON array, CSV with commas, semicolons, tabs or | as separators, or the output of \`tideline tail\` or \`kcat -J\`. JSON numbers keep their digits.

The whole file is validated before anything is appended, with errors by line. That includes the schema of a declared topic, unless it has \`check: 'client'\`. A declared topic of values needs --key. An empty file is reported but is no error, since the log of an empty topic is exported as one. If an import is interrupted, the error gives an argument for --resume; resuming within five minutes appends no duplicates.

In CSV:

- Cells are strings, also empty ones, unless --column or --infer is given. With either, an empty cell is null in every column but one that --column calls a string.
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
