import type { Command } from 'commander';
import { TimeZone, withoutDatabaseUrl } from '#kernel';
import { databaseOf, processZone, type DatabaseOptions } from '../database-trial.js';
import { UsageError } from '../exit-code.js';
import { terminalText } from '../terminal-text.js';

export const registerDeclareCommand = (program: Command): void => {
  program
    .command('declare')
    .description("print a TypeScript file of topics that follow PostgreSQL's tables, with schemas for zod")
    .argument(
      '[tables...]',
      "tables as orders or 'sales.Order Items', without SQL's quotes; by default all that can be followed",
    )
    .option('--postgres <url>', "the database; by default a node's: TIDELINE_POSTGRES, or postgres in tideline.yaml")
    .option('--postgres-slot <name>', "the name of the publication, if it exists already; by default a node's")
    .option(
      '--timezone <zone>',
      'the zone in which your application writes the columns of the type timestamp: UTC, or a name such as Europe/Berlin',
    )
    .addHelpText(
      'after',
      `
Each column becomes a field with which ordinary TypeScript gives SQL's answer. A domain counts as its
base type. The file defines and explains the schemas and functions whose names begin with pg.

- smallint, integer, bigint and money are numbers. So are numeric and the floats, which can be NaN or
  infinite. A view cannot store or sum those values, so test for them with Number.isFinite.
- date, timestamp and timestamptz are Dates, without the microseconds. A date is its midnight in UTC,
  and a timestamp is in UTC or in --timezone. Test two of them for equality by getTime().
- char(n) is a text without the spaces at its end.
- An enum is a text whose type has the present labels, and which also takes a new one. pgRank gives a
  label's position, and throws for a new label until you have added it to the file's list.
- An array can have nulls and further lists. json and jsonb are unknown.
- Any other type is PostgreSQL's text. A comment says what to do where that compares otherwise than in
  SQL: for citext, a collation that ignores case, interval, timetz and inet.

A value that its field cannot hold is an error, which names the schema to write instead. Examples are
a bigint from 2^53 on, an amount with more digits than a number keeps, and the time infinity. Only a
numeric without a scale is ever rounded, if its fraction has more than six places. The dry run refuses
stored JSON with a member named \`__proto__\`, \`constructor\` or \`prototype\`.

Keys and foreign keys keep their texts, so that joins find their rows. On the topic, find refuses a
date, a time or a char(n) of another form. A derived view and get find nothing for one.

- A bigint, or a numeric of more than 15 digits or without a scale, is '10', which sorts before '9'.
  Compare Number(id), and give min, max and top { numeric: true }. The compiler refuses it in orderBy.
- A date is '2026-03-01', which pgDayOf(date) gives.
- A time is '2026-03-01T00:00:00.000000Z', which pgTimeOf(date) gives, unlike toISOString().
- A char(4) has its spaces, which pgPadded('en', 4) adds.

Each foreign key becomes a function that gives a join the key of the other row. It orders the parts,
and converts a field whose type differs from the key's. The dry run does not see these functions, so
it still warns of such a pair. A comment warns if equal keys can have different texts. There is no
function for a foreign key to other columns than the key, to an array or to JSON; use joinMany for
those. Nor is there one between a date and a timestamp that may not be in UTC.

A column that looks like a secret is printed as a comment, and so is one that refers to it. So is a
whole topic whose key has such a column, because a node stores every key. Generated columns that are
not streamed, columns that the role may not read, and tables that cannot be followed are comments too.

The command reads only the catalog, and needs no node, no REPLICATION and no wal_level. The file goes
to the standard output, and notes on what it lacks go to the standard error. If a table that you name
cannot be followed, no file is printed, and the exit code is 1.

Example: \`tideline declare orders customers > src/tables.ts\``,
    )
    .action(async (names: string[], given: DatabaseOptions & { readonly timezone?: string }) => {
      if (names.some((name) => withoutDatabaseUrl(name) !== name))
        throw new UsageError("the database's URL belongs after --postgres");
      const timeZone = given.timezone;
      if (timeZone !== undefined && TimeZone.named(timeZone) === null)
        throw new UsageError(`--timezone ${timeZone}: UTC, or a name such as Europe/Berlin or America/New_York`);
      const { url, slot } = await databaseOf(given);
      if (url === null) throw new UsageError('declare needs a database: give --postgres URL, or set TIDELINE_POSTGRES');
      const { declareDatabase } = await import('#postgres');
      const { source, notes } = await declareDatabase({
        url,
        publication: slot,
        names,
        timeZone,
        processZone: processZone(),
      });
      console.log(source);
      for (const note of notes) process.stderr.write(`tideline: ${terminalText(note)}\n`);
    });
};
