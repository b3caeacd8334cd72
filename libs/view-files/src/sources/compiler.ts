import { dirname } from 'node:path';
import type typescript from 'typescript';
import { nearest } from '../folders.js';
import { LINKS, defect, isTypeScript, type CompiledModule } from '../view-code.js';
import { moduleSyntax } from './module-syntax.js';
import type { Project } from './projects.js';
import { resolutionOptions, type Importer } from './resolution.js';

export interface Compilation extends CompiledModule {
  /** The specifiers that the code imports or requires by a literal. */
  readonly specifiers: readonly string[];
}

/** The ending under which a program is given a .mts file, which it would write as an ES module. */
const AS_COMMON = '.mts.ts';

type Output = Pick<CompiledModule, 'code' | 'map'>;

/**
 * Compiles the application's files without checking their types. Of a project's settings it takes those that change what code means. The
 * others, such as `removeComments`, would only change the texts of functions, by which a node notices changed code.
 */
export class Compiler {
  private readonly programs = new Map<string, typescript.Program>();
  private readonly parsed = new Map<string, typescript.SourceFile | undefined>();

  constructor(private readonly ts: typeof typescript) {}

  /** `hasCode` says whether a specifier leads to more than types. @throws TidelineError `bad-option` with the file and the line */
  compile({ path, project, isEsm }: Importer, source: string, hasCode: (specifier: string) => boolean): Compilation {
    if (path.endsWith('.json')) {
      const code = `module.exports = JSON.parse(${JSON.stringify(source)});`;
      return { code, map: null, isEsm, specifiers: [] };
    }
    const { ts } = this;
    const settings = this.settingsOf(path, source, project);
    const { jsx, jsxFactory, jsxFragmentFactory, jsxImportSource, esModuleInterop } = project.options;
    const options: typescript.CompilerOptions = {
      module: ts.ModuleKind.CommonJS,
      target: ts.ScriptTarget.ES2022,
      experimentalDecorators: true,
      esModuleInterop: true,
      alwaysStrict: isTypeScript(path),
      sourceMap: true,
      jsx: jsx === ts.JsxEmit.React ? jsx : ts.JsxEmit.ReactJSX,
      jsxFactory,
      jsxFragmentFactory,
      jsxImportSource,
      ...settings,
    };
    const transformers = moduleSyntax(ts, esModuleInterop === true);
    let output = this.compileAlone(path, source, { ...options, emitDecoratorMetadata: false }, transformers);
    const needed = this.specifiersOf(output);
    // Only types tell the metadata of an imported enum, and that a name comes from a declaration file.
    const needsTypes = (settings.emitDecoratorMetadata === true && !project.isTranspiled) || !needed.every(hasCode);
    if ((needsTypes || settings.emitDecoratorMetadata) && isTypeScript(path)) {
      const typed = needsTypes
        ? this.compileWithTypes(path.replace(/\.mts$/, AS_COMMON), project, options, transformers)
        : null;
      output = typed ?? this.compileAlone(path, source, options, transformers);
      // A production install lacks the packages of types, which the metadata then takes for classes.
      for (const name of this.specifiersOf(output).filter((each) => !needed.includes(each) && !hasCode(each)))
        output = { ...output, code: output.code.replaceAll(`await ${LINKS}.load("${name}")`, '{ exports: {} }') };
    }
    return {
      code: output.code.replace(/^#!/, '//'),
      map: output.map,
      isEsm,
      specifiers: this.specifiersOf(output),
    };
  }

  /** Frees the types, which take tens of megabytes. */
  forgetTypes(): void {
    this.programs.clear();
    this.parsed.clear();
  }

  private settingsOf(path: string, source: string, { options }: Project): typescript.CompilerOptions {
    if (!(isTypeScript(path) || options.allowJs) || !/\bclass\b/.test(source)) return {};
    const { ts } = this;
    const file = ts.createSourceFile(path, source, ts.ScriptTarget.Latest);
    const ours = new Set(['View', 'Apply']);
    const decorators: string[] = [];
    let fields = 0;
    const visit = (node: typescript.Node): void => {
      if (ts.isImportSpecifier(node) && ours.has(node.propertyName?.text ?? '')) ours.add(node.name.text);
      if (ts.isDecorator(node)) decorators.push(node.expression.getText(file).split(/[(<]/)[0].split('.').at(-1)!);
      if (ts.isPropertyDeclaration(node)) fields++;
      ts.forEachChild(node, visit);
    };
    visit(file);
    const others = decorators.filter((name) => !ours.has(name));
    // @View and @Apply are experimental decorators, and read no metadata.
    const isExperimental = options.experimentalDecorators === true || others.length < decorators.length;
    return {
      ...(fields > 0 && !options.useDefineForClassFields && { useDefineForClassFields: false }),
      ...(others.length > 0 && !isExperimental && { experimentalDecorators: false }),
      ...(others.length > 0 &&
        isExperimental &&
        options.emitDecoratorMetadata === true && {
          emitDecoratorMetadata: true,
          strictNullChecks: options.strictNullChecks ?? options.strict,
        }),
    };
  }

  private compileAlone(
    path: string,
    source: string,
    compilerOptions: typescript.CompilerOptions,
    transformers: typescript.CustomTransformers,
  ): Output {
    const { outputText, sourceMapText, diagnostics } = this.ts.transpileModule(source, {
      // TypeScript would leave the imports of .mjs and .mts files as they are.
      fileName: path.replace(/\.m([jt]s)$/, '.$1'),
      reportDiagnostics: true,
      compilerOptions,
      transformers,
    });
    const problem = diagnostics?.find(({ file }) => file !== undefined);
    if (problem === undefined) return { code: outputText, map: sourceMapText! };
    const { line } = problem.file!.getLineAndCharacterOfPosition(problem.start ?? 0);
    throw defect(path, line + 1, this.ts.flattenDiagnosticMessageText(problem.messageText, ' ').replace(/\.$/, ''));
  }

  /** Returns null for a file that TypeScript would not write as CommonJS. */
  private compileWithTypes(
    path: string,
    project: Project,
    given: typescript.CompilerOptions,
    transformers: typescript.CustomTransformers,
  ): Output | null {
    const { ts } = this;
    const resolution = resolutionOptions(ts, project);
    const { isolatedModules } = project.options;
    const options = { ...given, isolatedModules, noCheck: true, noLib: true, types: [] };
    const key = JSON.stringify([options, resolution.configFilePath]);
    let program = this.programs.get(key);
    if (program?.getSourceFile(path) === undefined) {
      const host = ts.createCompilerHost(options);
      const cache = ts.createModuleResolutionCache(process.cwd(), host.getCanonicalFileName, resolution);
      const read = host.readFile;
      host.readFile = (name) => read(name.replace(AS_COMMON, '.mts'));
      // Our package has no library of types. For a class that these files lack, TypeScript writes code that looks it up.
      const library = ['es5', 'es2015.promise'].flatMap(
        (name) => nearest(dirname(path), `node_modules/typescript/lib/lib.${name}.d.ts`) ?? [],
      );
      program = ts.createProgram([...(program?.getRootFileNames() ?? library), path], options, {
        ...host,
        jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
        getSourceFile: (name, version) => {
          if (!this.parsed.has(name)) this.parsed.set(name, host.getSourceFile(name, version));
          return this.parsed.get(name);
        },
        // A workspace package's sources are compiled too, so nothing counts as a library.
        resolveModuleNameLiterals: (names, importer) =>
          names.map(({ text }) => {
            const { resolvedModule: found } = ts.resolveModuleName(
              text,
              importer,
              resolution,
              host,
              cache,
              undefined,
              ts.ModuleKind.ESNext,
            );
            return { resolvedModule: found && { ...found, isExternalLibraryImport: false } };
          }),
      });
      this.programs.set(key, program);
    }
    const output = { code: '', map: '' };
    const write = (name: string, text: string): string => (output[name.endsWith('.map') ? 'map' : 'code'] = text);
    program.emit(program.getSourceFile(path), write, undefined, false, transformers);
    return output.code.includes('"use strict"') ? output : null;
  }

  private specifiersOf({ code }: Output): string[] {
    const plain = code.replaceAll(new RegExp(`${LINKS}\\.(load|import)\\(`, 'g'), 'require(');
    return this.ts.preProcessFile(plain, true, true).importedFiles.map(({ fileName }) => fileName);
  }
}
