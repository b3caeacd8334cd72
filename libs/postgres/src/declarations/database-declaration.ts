import { TidelineError } from '#kernel';
import { declarationFileOf, type DeclarationFile } from './declaration-file.js';
import { describeTables, type TableChoice } from './described-tables.js';
import { visible } from './source-text.js';

/**
 * Returns the file that `tideline declare` prints.
 * @throws (rejects) TidelineError `bad-option` for the URL · `not-ready` · `bad-request` if a named table cannot be followed, or none can
 */
export const declareDatabase = async (choice: TableChoice): Promise<DeclarationFile> => {
  const described = await describeTables(choice);
  const { tables, refusals } = described;
  const lacksNamed = choice.names.length > 0 && refusals.length > 0;
  if (tables.length > 0 && !lacksNamed) return declarationFileOf(described);
  const reasons = refusals.length > 0 ? refusals : ['the database has no table'];
  throw new TidelineError('bad-request', ['nothing is declared:', ...reasons.map(visible)].join('\n  '));
};
