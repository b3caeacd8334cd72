/** The types that the cells of a table can be read as. */
export const CELL_TYPES = ['string', 'number', 'boolean', 'json'] as const;
export type CellType = (typeof CELL_TYPES)[number];

/** The JSON text of a cell, or a phrase that says why it has none. */
export type Read = string | { readonly problem: string };

/** The most columns that a note names, and the most characters of a cell. */
const NAMES_SHOWN = 10;
const CELL_CHARS_SHOWN = 40;

export const shown = (text: string): string => JSON.stringify(text.slice(0, CELL_CHARS_SHOWN));
export const listOf = (names: readonly string[]): string =>
  names.slice(0, NAMES_SHOWN).map(shown).join(', ') + (names.length > NAMES_SHOWN ? ' …' : '');

const DECIMAL = /^([-+]?)(\d*)(?:\.(\d*))?(e[-+]?\d+)?$/i;

/** Tells whether a cell is a gap as pandas, R and spreadsheets write it. */
export const isMissing = (cell: string): boolean => /^\s*(?:NA|NaN|nan|<NA>|#N\/A)?\s*$/.test(cell);

/** Keeps the digits of a number, but for the `.0` that pandas adds to whole numbers in a column with gaps. */
export const numberJson = (cell: string): Read => {
  const [, sign, whole = '', fraction = '', exponent = ''] = DECIMAL.exec(cell.trim()) ?? [];
  if (whole + fraction === '' || !Number.isFinite(Number(cell))) return { problem: 'is not a number' };
  if (/^0\d/.test(whole)) return { problem: 'would lose its leading zero as a number' };
  const decimals = /[1-9]/.test(fraction) ? `.${fraction}` : '';
  if (decimals + exponent === '' && !Number.isSafeInteger(Number(whole)))
    return { problem: 'is beyond 2^53, and would be rounded as a number' };
  return `${sign === '-' ? '-' : ''}${whole || '0'}${decimals}${exponent}`;
};

const booleanJson = (cell: string): Read => {
  const word = cell.trim().toLowerCase();
  if (word === 'true' || word === '1') return 'true';
  return word === 'false' || word === '0' ? 'false' : { problem: 'is not true, false, 1 or 0' };
};

const checkedJson = (cell: string): Read => {
  try {
    JSON.parse(cell);
    return cell;
  } catch {
    return { problem: 'is not JSON' };
  }
};

const READERS = { number: numberJson, boolean: booleanJson, json: checkedJson };

export const cellJson = (cell: string, type: CellType): Read => {
  if (type === 'string') return JSON.stringify(cell);
  return isMissing(cell) ? 'null' : READERS[type](cell);
};

/** Numbers that may be something else: a telephone number, or a code such as 12E3. */
const DOUBTFUL = /^\+|e\d/i;
/** Where semicolons separate the cells, a point may separate thousands. */
const THOUSANDS = /^-?[1-9]\d{0,2}\.\d{3}$/;

/** Returns the type that a cell has beyond doubt. */
export const typeOfCell = (given: string, delimiter: string): CellType => {
  const cell = given.trim();
  if (/^(?:true|false)$/i.test(cell)) return 'boolean';
  if (/^[[{]/.test(cell)) return typeof checkedJson(cell) === 'string' ? 'json' : 'string';
  const isDoubtful = DOUBTFUL.test(cell) || (delimiter === ';' && THOUSANDS.test(cell));
  return !isDoubtful && typeof numberJson(cell) === 'string' ? 'number' : 'string';
};
