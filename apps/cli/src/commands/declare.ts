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
Each column becomes a field with which ordinary TypeScript gives SQL's answer: amounts and counters
are numbers, and times are Dates. Keys and foreign keys keep their texts, and each foreign key becomes
a function that gives a join the key of the other row. A column that looks like a secret is printed as
a comment, and so is a whole topic whose key has such a column.

The command reads only the catalog, and needs neither a node nor the right to replicate. The file goes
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
