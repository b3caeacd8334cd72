/**
 * A statement such as `dotenv.config({ path: join(__dirname, '.env') })` or `process.loadEnvFile()` is an effect, and so counts for every
 * declaration. But it only sets variables, and those count where they are read. So neither the file nor its location concerns a view.
 */
import { isStatement, reachOf, type Link, type Piece } from './linked-code.js';
import { packageContentsOf } from './package-contents.js';

const hasLocation = (piece: Piece): boolean =>
  reachOf([piece])
    .values()
    .some(({ kind }) => kind === 'location');

/** Any other value of the application could take the file's contents, as the option `processEnv` of dotenv does. */
const isPartOfLoad = (piece: Piece): boolean => {
  if (isStatement(piece)) return piece.form === 'import' || hasLocation(piece);
  if (piece.kind === 'package') return packageContentsOf(piece.name).name === 'dotenv';
  return piece.kind === 'location' || piece.kind === 'variable' || piece.kind === 'plain';
};

/** A call of `config` counts as a write to its package. */
const isOtherWrite = ({ isWrite, targets }: Link): boolean =>
  isWrite && !targets.some(({ kind }) => kind === 'package');

const isEnvFileLoad = (piece: Piece): boolean =>
  isStatement(piece) &&
  piece.form === 'effect' &&
  reachOf([piece])
    .values()
    .every((each) => (each === piece || isPartOfLoad(each)) && !each.links.some(isOtherWrite));

/** Returns the pieces of a declaration, except for those that only such statements reach. `roots` are the statements that export it. */
export const withoutEnvFileLoads = (pieces: readonly Piece[], roots: readonly Piece[]): Set<Piece> => {
  const ofLoads = reachOf(pieces.filter(isEnvFileLoad));
  return reachOf([...roots, ...pieces.filter((piece) => !ofLoads.has(piece))]);
};
