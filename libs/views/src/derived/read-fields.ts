/*
 * Tells from a function's text which fields of a row it can read. A mistake here could drop a change that matters, so only these forms
 * are understood, and any other use of the row means "all fields":
 *
 *     ({ id, total: cents }) => …             the parameter is destructured, without a rest or a computed name
 *     row.id, row?.id, row['unit price']      a field is read, but not assigned, deleted or called
 *     const { id } = row                      as for a parameter
 *     row === null, !row, row && …, row ? …   the row is only tested
 *
 * Scopes are not resolved. A nested function that has a variable of the same name thus counts as one more use of the row.
 *
 * This file is an entry point of its own (`#views/read-fields`), so that the parser stays out of the client's bundles.
 */
import { parseExpressionAt, type AnyNode, type Function as FunctionNode, type ObjectPattern } from 'acorn';
import { unionOf, type FieldReader, type Fields, type Reads } from './narrow-rows.js';

/** Through these, code can reach an argument without naming its parameter. */
const OPAQUE_NAMES = ['arguments', 'eval'];
/** `with` hides which names are variables. A guarded function is called without the `this` that it would otherwise get. */
const OPAQUE_NODES = ['WithStatement', 'ThisExpression'];
const EQUALITIES = ['===', '!==', '==', '!='];

/** A node, followed by those that contain it, from the nearest on. */
type Path = readonly AnyNode[];

/** A method's text is an expression only inside an object. The text of a bound or native function is none at all. */
const parsedFunctionOf = (text: string): FunctionNode | null => {
  for (const enclosed of [`(${text})`, `({${text}})`]) {
    try {
      const parsed = parseExpressionAt(enclosed, 0, { ecmaVersion: 'latest' });
      const [method] = parsed.type === 'ObjectExpression' ? parsed.properties : [];
      const found = method?.type === 'Property' ? method.value : parsed;
      return found.type === 'ArrowFunctionExpression' || found.type === 'FunctionExpression' ? found : null;
    } catch {
      continue;
    }
  }
  return null;
};

function* pathsBelow(path: Path): Generator<Path, void, undefined> {
  for (const child of Object.values(path[0]).flat() as (AnyNode | null)[]) {
    if (typeof child?.type !== 'string') continue;
    const below = [child, ...path];
    yield below;
    yield* pathsBelow(below);
  }
}

/** Returns the name of the variable that the node reads or declares, or null. The `id` in `row.id` and in `{ id: 1 }` is no variable. */
const variableOf = ([node, parent]: Path): string | null => {
  if (node.type !== 'Identifier') return null;
  if (parent.type === 'MemberExpression' && parent.property === node && !parent.computed) return null;
  if (parent.type === 'Property' && parent.value !== node && !parent.computed) return null;
  return node.name;
};

/** Every object inherits such members as `hasOwnProperty`, which see the whole row. */
const fieldNamedBy = (key: AnyNode, isComputed: boolean): Fields => {
  const name = key.type === 'Identifier' && !isComputed ? key.name : key.type === 'Literal' ? key.value : null;
  return typeof name === 'string' && !(name in Object.prototype) ? [name] : null;
};

const fieldsOfPattern = ({ properties }: ObjectPattern): Fields =>
  unionOf(...properties.map((each) => (each.type === 'Property' ? fieldNamedBy(each.key, each.computed) : null)));

/** Whether the member is assigned, deleted, or called. A method gets the whole row as `this`. */
const isChangedOrCalled = ([member, parent, ...above]: Path): boolean => {
  switch (parent.type) {
    case 'ChainExpression':
      return isChangedOrCalled([parent, ...above]);
    case 'CallExpression':
      return parent.callee === member;
    case 'TaggedTemplateExpression':
    case 'UpdateExpression':
    case 'ArrayPattern':
    case 'RestElement':
      return true;
    case 'UnaryExpression':
      return parent.operator === 'delete';
    case 'AssignmentExpression':
    case 'AssignmentPattern':
    case 'ForInStatement':
    case 'ForOfStatement':
      return parent.left === member;
    case 'Property':
      return above[0].type === 'ObjectPattern' && parent.value === member;
    default:
      return false;
  }
};

const isNullOrUndefined = (node: AnyNode): boolean =>
  (node.type === 'Literal' && node.raw === 'null') ||
  (node.type === 'UnaryExpression' && node.operator === 'void') ||
  (node.type === 'Identifier' && node.name === 'undefined');

/** Returns the fields that one mention of the row reads. */
const fieldsOfUse = ([row, parent, ...above]: Path): Fields => {
  switch (parent.type) {
    case 'MemberExpression':
      return parent.object === row && !isChangedOrCalled([parent, ...above])
        ? fieldNamedBy(parent.property, parent.computed)
        : null;
    case 'VariableDeclarator':
      return parent.init === row && parent.id.type === 'ObjectPattern' ? fieldsOfPattern(parent.id) : null;
    case 'BinaryExpression':
      return EQUALITIES.includes(parent.operator) && [parent.left, parent.right].some(isNullOrUndefined) ? [] : null;
    case 'UnaryExpression':
      return parent.operator === '!' || parent.operator === 'typeof' ? [] : null;
    // The value of `row && x` is the row only if that is no object.
    case 'LogicalExpression':
      return parent.operator === '&&' && parent.left === row ? [] : null;
    case 'ConditionalExpression':
    case 'IfStatement':
      return parent.test === row ? [] : null;
    default:
      return null;
  }
};

const fieldsOfParameter = (parsed: FunctionNode, position: number): Fields => {
  const { params } = parsed;
  const paths = [...pathsBelow([parsed as AnyNode])];
  const isOpaque = (path: Path): boolean =>
    OPAQUE_NODES.includes(path[0].type) || OPAQUE_NAMES.includes(variableOf(path) ?? '');
  if (parsed.async || parsed.generator || paths.some(isOpaque)) return null;
  if (params.slice(0, position + 1).some(({ type }) => type === 'RestElement')) return null;
  const parameter = params.at(position);
  if (parameter === undefined) return [];
  if (parameter.type === 'ObjectPattern') return fieldsOfPattern(parameter);
  if (parameter.type !== 'Identifier') return null;
  const uses = paths.filter((path) => path[0] !== parameter && variableOf(path) === parameter.name);
  return unionOf(...uses.map(fieldsOfUse));
};

const readsOf = (call: Parameters<FieldReader>[0], position: number): Reads => {
  try {
    const parsed = parsedFunctionOf(Function.prototype.toString.call(call));
    const isFixed = parsed?.type === 'ArrowFunctionExpression' && parsed.params[position]?.type === 'ObjectPattern';
    return { fields: parsed && fieldsOfParameter(parsed, position), isFixed };
  } catch {
    // The function is nested too deeply for the stack.
    return { fields: null };
  }
};

/** The results for each function, by the position of the argument. Several views, and each build of one, ask for the same. */
const known = new WeakMap<object, Reads[]>();

/** Returns what the function can read of its argument at this position. */
export const fieldsReadBy: FieldReader = (call, position) => {
  if (!known.has(call)) known.set(call, []);
  return (known.get(call)![position] ??= readsOf(call, position));
};
