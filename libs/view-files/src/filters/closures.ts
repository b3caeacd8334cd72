/**
 * The variables that a function uses. JavaScript hides them, but V8's inspector shows them. A session within the thread opens no port,
 * answers synchronously, and slows no code down, since it does not enable the debugger.
 */
import type { Runtime } from 'node:inspector';
import { compileFunction, runInThisContext } from 'node:vm';

type Variables = Readonly<Record<string, unknown>>;

const EXCHANGE = 'tideline.inspected';
const EXCHANGE_CODE = `globalThis[Symbol.for('${EXCHANGE}')]`;
const WORD = /[\p{ID_Start}_$][\p{ID_Continue}$]*/gu;
const RESERVED_WORDS = new Set(
  `arguments break case catch class const continue debugger default delete do else enum export extends false finally for function if import
  in instanceof new null return super switch this throw true try typeof var void while with`.split(/\s+/),
);

/** Returns the scopes around a function, the innermost first and without the global one. @throws Error if they cannot be read */
export const scopesOf = (inspected: unknown): Variables[] => {
  // An import would fail at the start of a Node that was built without the inspector.
  const session = new (process.getBuiltinModule('node:inspector').Session)();
  const post = <Result>(method: string, params: object): Result => {
    let answer: object | undefined;
    session.post(method, params, (_error, result) => (answer = result));
    if (answer === undefined) throw new Error(`the inspector has not answered ${method}`);
    return answer as Result;
  };
  // The inspector evaluates in the thread's main context, and a test runner may have loaded this file into another.
  const main = runInThisContext('globalThis') as Record<symbol, unknown>;
  session.connect();
  try {
    main[Symbol.for(EXCHANGE)] = inspected;
    const { objectId } = post<Runtime.EvaluateReturnType>('Runtime.evaluate', { expression: EXCHANGE_CODE }).result;
    const { internalProperties } = post<Runtime.GetPropertiesReturnType>('Runtime.getProperties', {
      objectId,
      ownProperties: true,
    });
    const list = internalProperties?.find(({ name }) => name === '[[Scopes]]')?.value?.objectId;
    post('Runtime.callFunctionOn', { objectId: list, functionDeclaration: `function () { ${EXCHANGE_CODE} = this; }` });
    const scopes = Array.from(main[Symbol.for(EXCHANGE)] as ArrayLike<{ readonly object: Variables }>);
    if (scopes.length === 0) throw new Error('the inspector shows no variables');
    return scopes.slice(0, -1).map(({ object }) => object);
  } finally {
    delete main[Symbol.for(EXCHANGE)];
    session.disconnect();
  }
};

/**
 * Returns the names that the text of a function or method uses without declaring them. V8 serves as the parser: the text is compiled, but
 * not run, where each of its words is a variable, and V8 keeps only the variables that it refers to.
 * @throws SyntaxError if the text needs its surroundings, as one with a private field does
 */
export const freeNamesOf = (text: string): string[] => {
  const words = [...new Set(text.match(WORD))].filter((word) => !RESERVED_WORDS.has(word));
  const enclosed = (code: string): unknown =>
    compileFunction(`var ${['_', ...words].join()}; return () => (${code});`)();
  let closure: unknown;
  try {
    closure = enclosed(text);
  } catch {
    closure = enclosed(`{ ${text} }`);
  }
  const scopes = scopesOf(closure);
  return words.filter((word) => scopes.some((scope) => Object.hasOwn(scope, word)));
};
