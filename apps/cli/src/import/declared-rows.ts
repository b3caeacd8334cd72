import type { TimeZone } from '#kernel';
import { UsageError } from '../exit-code.js';
import { listOf, shown } from './cell-types.js';
import { DateFields } from './date-fields.js';
import { declaredJson, isGap, type NamedCell } from './declared-cells.js';
import { elementTexts, memberTexts, objectText } from './json-texts.js';
import { ValueShape, looseName, type Field, type JsonSchema } from './value-shape.js';

/** The most unused names that are remembered. */
const UNUSED_MAX = 1_000;

export interface DeclaredOptions {
  /** If the node validates the rows, a cell of a wrong type stays text, so that the schema judges it. Otherwise it is refused here. */
  readonly isChecked: boolean;
  /** The key's column, which need not be a field. */
  readonly key?: string | undefined;
  /** The timestamp's column, which need not be one either. */
  readonly timestamp?: string | undefined;
  /** Whether an empty cell is null if its field may be both null and left out. */
  readonly prefersNull?: boolean;
  /** The zone of the times in date fields that name none. */
  readonly zone?: TimeZone | undefined;
}

/** Gives the rows of a file the names and types of a topic's schema. Members that the schema does not know stay as they are. */
export class DeclaredRows {
  /** The columns or members that fill no field. */
  readonly unused = new Set<string>();
  private readonly filled = new Set<string>();
  private readonly declared: ValueShape;
  private readonly guesses = new Map<string, JsonSchema>();
  private readonly dates: DateFields;
  private shape: ValueShape;

  constructor(
    private readonly schema: JsonSchema,
    private readonly options: DeclaredOptions,
  ) {
    this.shape = this.declared = new ValueShape(schema);
    this.dates = new DateFields(options.zone);
  }

  /** The notes for the user, once all rows have been read. */
  get notes(): string[] {
    if (this.unused.size === 0) return [...this.dates.notes];
    const unfilled = [...this.declared.names].filter((name) => !this.filled.has(name));
    const more = unfilled.length === 0 ? '' : `; nothing fills ${listOf(unfilled)}`;
    return [
      ...this.dates.notes,
      `unused by the schema, and so ignored by views of its fields: ${listOf([...this.unused])}${more}`,
    ];
  }

  /** Whether the column is read as it would be without a schema, although the schema may use it. */
  isUntyped(name: string): boolean {
    return this.shape.field(name)?.shape.isUnknown ?? this.declared.names.size === 0;
  }

  /** Whether the schema leaves a field's type open, so that it may be guessed. */
  mayGuess(name: string): boolean {
    return this.declared.field(name)?.shape.isUnknown ?? this.declared.isUnknown;
  }

  /** Reads a field as having these types from now on, or again as declared. */
  guess(name: string, type: readonly string[] | undefined): void {
    if (type === undefined) this.guesses.delete(name);
    else this.guesses.set(name, { properties: { [name]: { type } }, required: type.includes('null') ? [name] : [] });
    this.shape = new ValueShape({ allOf: [this.schema, ...this.guesses.values()] }, this.schema);
    this.unused.clear();
  }

  /** Returns the JSON text of a table's row. A column `address.zip` fills a nested field. @throws UsageError */
  jsonOfCells(cells: readonly NamedCell[], union = this.shape, path = ''): string {
    const shape = union.variantOf(cells);
    const fields = this.fieldsOf(
      cells.map(({ name }) => name),
      shape,
      path,
    );
    const members: [string, string][] = [];
    const nested = new Map<Field, NamedCell[]>();
    for (const [i, cell] of cells.entries()) {
      const { name, text } = cell;
      const field = fields[i];
      const dot = name.indexOf('.');
      const parent = field === null && dot > 0 ? shape.field(name.slice(0, dot)) : null;
      if (field !== null) {
        const json = isGap(cell, field.shape) ? this.jsonOfGap(field, cell.json) : this.jsonOfCell(cell, field, path);
        if (json !== null) members.push([field.name, json]);
      } else if (parent?.shape.types.has('object') && shape.names.has(parent.name) && !fields.includes(parent))
        nested.set(parent, [...(nested.get(parent) ?? []), { ...cell, name: name.slice(dot + 1) }]);
      else {
        const isOfOtherVariant = text === '' && shape !== union && union.field(name.split('.')[0]) !== null;
        if (!isOfOtherVariant && this.keepsUnused(name, shape, path)) members.push([name, cell.json]);
      }
    }
    for (const [field, own] of nested) {
      if (path === '') this.filled.add(field.name);
      const isAbsent = own.every(({ text }) => text === '') && (!field.isRequired || field.shape.isNullable);
      const json = isAbsent ? this.jsonOfGap(field, '') : this.jsonOfCells(own, field.shape, `${path}${field.name}.`);
      if (json !== null) members.push([field.name, json]);
    }
    return objectText(members);
  }

  /** Returns JSON text with the schema's names, with zones in its times, and without the nulls of optional fields that allow none. @throws UsageError */
  jsonOfValue(json: string, union = this.shape, path = ''): string {
    if (json.startsWith('"') && union.isInstant) return this.jsonOfTime(json, path.slice(0, -1));
    if (json.startsWith('[') && (union.items.types.has('object') || union.items.isInstant))
      return `[${elementTexts(json)
        .map((each) => this.jsonOfValue(each, union.items, path))
        .join(',')}]`;
    if (!json.startsWith('{') || (union.names.size === 0 && !union.types.has('object'))) return json;
    const given = [...memberTexts(json)];
    const shape = union.variantOf(given.map(([name, text]) => ({ name, text: text.replace(/^"|"$/g, '') })));
    const fields = this.fieldsOf(
      given.map(([name]) => name),
      shape,
      path,
    );
    return objectText(
      given.flatMap(([name, text], i): [string, string][] => {
        const field = fields[i];
        if (field === null) return this.keepsUnused(name, shape, path) ? [[name, text]] : [];
        const isLeftOut = text === 'null' && !field.isRequired && !field.shape.isNullable && !field.shape.isUnknown;
        return isLeftOut ? [] : [[field.name, this.jsonOfValue(text, field.shape, `${path}${field.name}.`)]];
      }),
    );
  }

  private jsonOfTime(json: string, field: string): string {
    const given = JSON.parse(json) as string;
    const text = this.dates.textOf(given, field);
    if (typeof text === 'string') return text === given ? json : JSON.stringify(text);
    throw new UsageError(`${field === '' ? '' : `field ${field}: `}${shown(given)} ${text.problem}`);
  }

  /** Returns the field that each name fills. A field's exact name comes before a like one. */
  private fieldsOf(names: readonly string[], shape: ValueShape, path: string): (Field | null)[] {
    const takers = new Map<Field, string>();
    return names.map((name) => {
      const field = shape.field(name);
      if (field !== null && path === '' && shape.names.has(field.name)) this.filled.add(field.name);
      if (field === null || field.name === name) return field;
      if (names.includes(field.name)) return null;
      if (takers.has(field))
        throw new UsageError(
          `both ${shown(takers.get(field)!)} and ${shown(name)} may be the field ${path}${field.name}; rename one`,
        );
      takers.set(field, name);
      return field;
    });
  }

  /** Notes a name that fills no field. Only the key and the timestamp are left out where the schema would refuse them, since the record has them. */
  private keepsUnused(name: string, shape: ValueShape, path: string): boolean {
    const { key, timestamp } = this.options;
    if ([key, timestamp].some((each) => each !== undefined && looseName(path + name) === looseName(each)))
      return !shape.isStrict;
    const knowsNames = (path === '' ? this.declared : shape).names.size > 0;
    if (knowsNames && this.unused.size < UNUSED_MAX) this.unused.add(path + name);
    return true;
  }

  /** Returns null to leave the field out, which gives it its default. `plain` is the cell as it is read without a schema. */
  private jsonOfGap({ name, shape, isRequired }: Field, plain: string): string | null {
    if (shape.isNullable && (isRequired || this.options.prefersNull)) return 'null';
    if (!isRequired) return null;
    if (shape.isUnknown) return plain;
    if (shape.types.has('string') || shape.literals.includes('')) return '""';
    if (this.options.isChecked) return null;
    throw new UsageError(`the field ${name} needs a value`);
  }

  private jsonOfCell(cell: NamedCell, { name, shape }: Field, path: string): string {
    const read = declaredJson(cell, shape);
    if (typeof read === 'string') return this.jsonOfValue(read.trim(), shape, `${path}${name}.`);
    if (read === null && this.options.isChecked) return JSON.stringify(cell.text);
    const problem = read?.problem ?? "does not have its field's type";
    throw new UsageError(`column ${shown(path + cell.name)}: ${shown(cell.text)} ${problem}`);
  }
}
