/** Compiles and loads the file that `tideline declare` prints, and a file of views on it. */
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import ts from 'typescript';

export interface TypeProblem {
  readonly file: string;
  /** The first line is 0. */
  readonly line: number;
  readonly message: string;
}

/** The compiler's libraries and our sources, which every call would otherwise parse again. */
const parsed = new Map<string, ts.SourceFile | undefined>();

/** `tideline/views` leads to our sources. Checking those too, as the command `tsc` would, takes several times as long. */
export const typeErrorsOf = (files: readonly string[]): TypeProblem[] => {
  const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile);
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, resolve('.'));
  const paths = {
    ...options.paths,
    tideline: ['./libs/client/src/index.ts'],
    'tideline/views': ['./libs/views/src/package/index.ts'],
  };
  const strictness = { noUncheckedIndexedAccess: true, exactOptionalPropertyTypes: true };
  const all = { ...options, ...strictness, paths, pathsBasePath: resolve('.'), rootDir: '/' };
  const plain = ts.createCompilerHost(all);
  const getSourceFile: ts.CompilerHost['getSourceFile'] = (name, version) => {
    if (files.includes(name)) return plain.getSourceFile(name, version);
    if (!parsed.has(name)) parsed.set(name, plain.getSourceFile(name, version));
    return parsed.get(name);
  };
  const program = ts.createProgram(files, all, { ...plain, getSourceFile });
  return files.flatMap((file) => {
    const source = program.getSourceFile(file)!;
    return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(
      ({ start = 0, messageText }) => ({
        file,
        line: source.getLineAndCharacterOfPosition(start).line,
        message: ts.flattenDiagnosticMessageText(messageText, '\n'),
      }),
    );
  });
};

/** A test node takes declarations and no files, and they must come from the modules that it has loaded. */
export const exportsOf = async (
  folder: string,
  sources: { tables: string; views: string },
): Promise<Record<string, unknown>> => {
  const library = pathToFileURL(resolve('dist/libs/views/src/index.js')).href;
  for (const [name, source] of Object.entries(sources)) {
    const code = ts.transpile(source, { module: ts.ModuleKind.ES2022, target: ts.ScriptTarget.ES2022 });
    writeFileSync(
      join(folder, `${name}.mjs`),
      code.replace('tideline/views', library).replaceAll('tables.js', 'tables.mjs'),
    );
  }
  return import(pathToFileURL(join(folder, 'views.mjs')).href);
};
