/** Knows the columns whose texts JavaScript compares otherwise than SQL does. The dry run and the file of `tideline declare` name them. */

export interface ComparedColumn {
  /** The catalog's name of the type without its domains and arrays, such as `bpchar`. */
  readonly type: string;
  /** The numbers in parentheses behind that type, such as the precision and the scale of a `numeric`. */
  readonly sizes: readonly number[];
  /** Whether the collation takes different texts as equal. */
  readonly hasLooseCollation: boolean;
}

export interface ComparisonCaveat {
  /** Completes the sentence "The column …", and ends with what to do. */
  readonly text: string;
  /** A value of the column. A field that changes it is taken to have dealt with the difference. */
  readonly sample: string;
  /** Whether `tideline declare` prints such a field, outside of keys and foreign keys. */
  readonly isMended?: true;
}

const LOOSE_COLLATION: ComparisonCaveat = {
  text: 'has a collation that takes different texts as equal, which JavaScript does not. Compare, group and join by a text that is the same for them, such as toLowerCase() if the collation ignores case',
  sample: 'Änn',
};

const ADDRESS: ComparisonCaveat = {
  text: 'has addresses, which SQL orders by their numbers and JavaScript by their texts. Convert them before you order them',
  sample: '10.0.0.0/8',
};

const BY_TYPE = new Map<string, ComparisonCaveat>([
  [
    'citext',
    {
      text: "ignores case in SQL, but not in JavaScript. Compare, group and join by toLowerCase(), and give find mode: 'insensitive'",
      sample: 'Ann@example.com',
    },
  ],
  [
    'bpchar',
    {
      text: 'is filled with spaces, which SQL ignores and JavaScript does not. Compare a value that can be shorter by trimEnd(), and give find the filled text',
      sample: 'a ',
      isMended: true,
    },
  ],
  [
    'interval',
    {
      text: 'has intervals as texts, so P1D differs from PT24H, and P10D is less than P2D. Convert them to numbers before you compare them',
      sample: 'P1DT2H',
    },
  ],
  [
    'timetz',
    {
      text: 'has times with their zones as texts, which JavaScript orders without regard to the zone. Convert them to UTC before you order them',
      sample: '12:00:00+02',
    },
  ],
  [
    'money',
    {
      text: 'has texts such as $12.50, which JavaScript neither adds nor orders as amounts. Convert them to numbers first',
      sample: '$12.50',
      isMended: true,
    },
  ],
  ['inet', ADDRESS],
  ['cidr', ADDRESS],
]);

export const comparisonCaveatOf = ({ type, sizes, hasLooseCollation }: ComparedColumn): ComparisonCaveat | null => {
  if (hasLooseCollation) return LOOSE_COLLATION;
  // A char(1) is filled only where it is empty.
  return type === 'bpchar' && sizes[0] === 1 ? null : (BY_TYPE.get(type) ?? null);
};
