/** Random tables, and the statements that fill and change them. */
import { COLUMN_TYPES, INTEGER, KEY_TYPES, LATER_LABEL, TYPES_SQL, quoted } from './column-types.js';
import type { Field, ValueType } from './column-types.js';
import type { Dice } from './dice.js';

export interface Reference {
  readonly parent: Table;
  /** The columns are in the order of the parent's key. */
  readonly columns: readonly Field[];
}

export interface Table {
  readonly name: string;
  readonly key: readonly Field[];
  /** This column numbers the rows, so that every order can be a total one. */
  readonly serial: Field;
  readonly references: readonly Reference[];
  /** The columns that are in no key and no foreign key. */
  readonly plain: readonly Field[];
  /** The types that a foreign key may have for each column of the key. */
  readonly referringTypes: readonly (readonly ValueType[])[];
}

/** Statements after which all queries are compared. */
export interface Stage {
  readonly name: string;
  readonly sql: string;
  /** The table that has a row which no view can have, so that its readers may be refused. */
  readonly oddTable: Table | null;
}

const PARENTS = 3;
const CHILDREN = 4;
/** Each table numbers its rows from 1 on, so that joins with other numbers find partners. */
const SERIAL: ValueType = { ...INTEGER, values: ['2', '9', '10'], digits: [2, 0] };

export const columnsOf = ({ key, serial, references, plain }: Table): Field[] => [
  ...key,
  serial,
  ...references.flatMap(({ columns }) => columns),
  ...plain,
];

const namesOf = (fields: readonly Field[]): string => fields.map(({ name }) => name).join(', ');

export const definitionOf = (table: Table): string => {
  const parts = [
    ...columnsOf(table).map(({ name, type, isNullable }) => `${name} ${type.sql}${isNullable ? '' : ' NOT NULL'}`),
    `PRIMARY KEY (${namesOf(table.key)})`,
    ...table.references.map(
      ({ parent, columns }) => `FOREIGN KEY (${namesOf(columns)}) REFERENCES ${parent.name} ON DELETE CASCADE`,
    ),
  ];
  return `CREATE TABLE ${table.name} (${parts.join(', ')})`;
};

/** Parents have keys of any type, and children have an id and foreign keys. Together they have each type of column twice. */
export class RandomTables {
  readonly tables: Table[] = [];
  readonly stages: readonly Stage[];
  private readonly lastSerials = new Map<Table, number>();
  private hasLaterLabel = false;

  constructor(private readonly dice: Dice) {
    const types = [...dice.some(COLUMN_TYPES), ...dice.some(COLUMN_TYPES)];
    const share = Math.ceil(types.length / (PARENTS + CHILDREN));
    for (let i = 0; i < PARENTS + CHILDREN; i++) this.tables.push(this.table(i, types.splice(0, share)));
    this.stages = this.randomStages();
  }

  private column(stem: string, type: ValueType, more: Partial<Field> = {}): Field {
    return { name: this.dice.name(stem), type, isNullable: false, ...more };
  }

  private table(index: number, types: readonly ValueType[]): Table {
    const { dice } = this;
    const isParent = index < PARENTS;
    const referringTypes = isParent
      ? dice.some(KEY_TYPES, dice.pick([1, 1, 2]))
      : [[{ ...SERIAL, sql: dice.pick(['integer', 'bigint']) }]];
    const references = dice.some(this.tables.slice(0, PARENTS), isParent ? 0 : 2).map((parent) => {
      const more = { isKey: true, isNullable: dice.chance(0.5) };
      return { parent, columns: parent.referringTypes.map((each) => this.column('ref', dice.pick(each), more)) };
    });
    return {
      name: `t${index}`,
      key: referringTypes.map(([type]) => this.column('id', type, { isKey: true })),
      serial: this.column('serial', SERIAL),
      references,
      plain: types.map((type) => this.column(/[a-z]+/.exec(type.sql)![0], type, { isNullable: dice.chance(0.5) })),
      referringTypes,
    };
  }

  /** The last child is empty at first, and another one at the end. One table has an odd row for one stage. */
  private randomStages(): Stage[] {
    const { dice, tables } = this;
    const odd = this.oddity();
    const oddStage = dice.between(0, 2);
    const stage = (index: number, name: string, statements: string[]): Stage => {
      if (index === oddStage) statements.push(odd.begin());
      if (index === oddStage + 1) statements.push(odd.end());
      return { name, sql: statements.join(';\n'), oddTable: index === oddStage ? odd.table : null };
    };
    const first = stage(0, 'the first copy', [
      TYPES_SQL,
      ...tables.map(definitionOf),
      ...tables.slice(0, -1).flatMap((table) => dice.times(10, 24, () => this.insert(table))),
    ]);
    this.hasLaterLabel = true;
    // A transaction cannot use a label that it has added.
    const migration = `BEGIN; ALTER TYPE level ADD VALUE '${LATER_LABEL}'; COMMIT`;
    const second = stage(1, 'a new label and random writes', [migration, ...this.writes()]);
    const emptying = `${dice.pick(['DELETE FROM', 'TRUNCATE'])} ${dice.pick(tables.slice(PARENTS)).name}`;
    return [first, second, stage(2, 'further writes', [...this.writes(), emptying])];
  }

  /** Returns the statements that make and mend a row which no view can have: its key is empty, or no field holds one of its values. */
  private oddity(): { table: Table; begin(): string; end(): string } {
    const { dice, tables } = this;
    const named = tables.find(({ key }) => key.length === 1 && key[0].type.values.includes(''));
    if (named !== undefined && dice.chance(0.4))
      return {
        table: named,
        begin: () => this.insert(named, ["''"]),
        end: () => `DELETE FROM ${named.name} WHERE ${named.key[0].name} = ''`,
      };
    const { table, column, value } = dice.pick(
      tables.flatMap((each) =>
        each.plain.flatMap((field) =>
          (field.type.oddValues ?? []).map((odd) => ({ table: each, column: field, value: quoted(odd) })),
        ),
      ),
    );
    const set = `UPDATE ${table.name} SET ${column.name} =`;
    return {
      table,
      begin: () => `${set} ${value} WHERE ${this.oneRowOf(table)}`,
      end: () => `${set} ${this.valueOf(column)} WHERE ${column.name} = ${value}`,
    };
  }

  private writes(): string[] {
    const { dice } = this;
    const update = (table: Table): string => {
      const changes = dice.some(table.plain, 3).map((column) => `${column.name} = ${this.valueOf(column)}`);
      return `UPDATE ${table.name} SET ${changes.join(', ')} WHERE ${table.serial.name} % 5 = ${dice.between(0, 4)}`;
    };
    const move = (table: Table, { parent, columns }: Reference): string =>
      `UPDATE ${table.name} SET (${namesOf(columns)}) = ${this.anyRowOf(parent, namesOf(parent.key))} WHERE ${this.oneRowOf(table)}`;
    const statements = this.tables.flatMap((table) => [
      ...dice.times(2, 6, () => this.insert(table)),
      ...dice.times(1, 3, () => update(table)),
      ...table.references.map((reference) => move(table, reference)),
      ...dice.times(0, 1, () => `DELETE FROM ${table.name} WHERE ${this.oneRowOf(table)}`),
    ]);
    return dice.some(statements);
  }

  private anyRowOf({ name, serial }: Table, columns: string): string {
    return `(SELECT ${columns} FROM ${name} ORDER BY md5(${serial.name} || '/${this.dice.between(0, 999)}') LIMIT 1)`;
  }

  private oneRowOf(table: Table): string {
    return `${table.serial.name} = ${this.anyRowOf(table, table.serial.name)}`;
  }

  private valueOf({ type, isNullable, isKey }: Field): string {
    const { dice } = this;
    if (isNullable && dice.chance(0.25)) return 'NULL';
    if (type.family === 'enum' && this.hasLaterLabel && dice.chance(0.4)) return quoted(LATER_LABEL);
    // Only the odd row has an empty key.
    return quoted(dice.pick(type.values.filter((value) => !isKey || value !== '')));
  }

  private insert(table: Table, keyValues?: readonly string[]): string {
    const serial = (this.lastSerials.get(table) ?? 0) + 1;
    this.lastSerials.set(table, serial);
    const { key, references, plain } = table;
    const referring = references.flatMap(({ parent, columns }) =>
      columns.map(({ type, isNullable }, i) => {
        if (isNullable && this.dice.chance(0.2)) return 'NULL';
        return type.family === 'citext' ? `upper(${parent.key[i].name})` : parent.key[i].name;
      }),
    );
    const values = [
      ...(references.length === 0 ? (keyValues ?? key.map((column) => this.valueOf(column))) : [serial]),
      serial,
      ...referring,
      ...plain.map((column) => this.valueOf(column)),
    ];
    const parents = references.map(({ parent }) => `${this.anyRowOf(parent, '*')} ${parent.name}`);
    const from = parents.length === 0 ? '' : ` FROM ${parents.join(', ')}`;
    return `INSERT INTO ${table.name} SELECT ${values.join(', ')}${from} ON CONFLICT DO NOTHING`;
  }
}
