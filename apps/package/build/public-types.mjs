// Bundles the types of the entry points, and gives a public name to each type that they refer to.
import { appendFileSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { rollup } from 'rollup';
import { dts } from 'rollup-plugin-dts';
import ts from 'typescript';

const root = join(import.meta.dirname, '..', '..', '..');

/** Lets the types compile in other applications than ours, also without `skipLibCheck`. */
const portableTypes = {
  name: 'portable-types',
  generateBundle: (_options, files) => {
    for (const file of Object.values(files))
      file.code = file.code
        // An optional peer dependency may be missing.
        .replaceAll(/^import .*'@nestjs\/.*$/gm, '// @ts-ignore\n$&')
        // A Buffer takes no type argument before TypeScript 5.7, and this one is its default.
        .replaceAll('<ArrayBufferLike>', '');
  },
};

/** Editors ignore a `@deprecated` above a block of exports, and Rollup drops it. So each name's own declaration gets the block's tag. */
const deprecatedNames = {
  name: 'deprecated-names',
  generateBundle: (_options, files) => {
    const entry = readFileSync(join(root, 'apps/package/src/index.ts'), 'utf8');
    const [, tag, block] = /\/\*\* (@deprecated .*) \*\/\s+export \{([^}]*)\}/.exec(entry);
    for (const name of block.match(/\w+(?=,)/g)) {
      // Only a declaration's last comment counts, so the tag joins the comment that is there.
      const before = new RegExp(`(\\s*\\*/\\r?\\n)?^(?=(?:declare \\w+|interface|type) ${name}[ <:(])`, 'm');
      const found = Object.values(files).filter(({ code }) => before.test(code));
      if (found.length !== 1) throw new Error(`The deprecated name ${name} has ${found.length} declarations, not one`);
      found[0].code = found[0].code.replace(before, (end) => (end ? `\n * ${tag}\n */\n` : `/** ${tag} */\n`));
    }
  },
};

const specifierOf = ({ fileName }) => `./${basename(fileName, '.d.cts')}.cjs`;
const fileOf = (symbol) => symbol.declarations[0].getSourceFile();
const exportOf = (symbols) => `export type { ${symbols.map(({ name }) => name).join(', ')} }`;

/**
 * With `declaration: true`, an application's compiler writes down the types that it has inferred, and fails at one that no imported entry
 * point exports. So each entry point also exports the types that its exports lead to, unless it imports an earlier one that does.
 */
const exportReachedTypes = (entryPaths, sharedPaths) => {
  const options = { module: ts.ModuleKind.NodeNext, noLib: true, noResolve: true, types: [] };
  const program = ts.createProgram([...entryPaths, ...sharedPaths], options);
  const checker = program.getTypeChecker();
  const resolved = (symbol) => (symbol?.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol);
  const reachedFrom = (symbols) => {
    const reached = new Set(symbols);
    const visit = (node) => {
      const symbol = ts.isIdentifier(node) ? resolved(checker.getSymbolAtLocation(node)) : undefined;
      if (symbol?.declarations) reached.add(symbol);
      node.forEachChild(visit);
    };
    // The loop also visits the symbols that it adds.
    for (const { declarations } of reached) declarations.forEach(visit);
    return [...reached].filter(
      ({ flags, declarations }) => flags & ts.SymbolFlags.Type && ts.isSourceFile(declarations[0].parent),
    );
  };

  const typesByEntry = new Map();
  const shared = new Set();
  for (const entry of entryPaths.map((path) => program.getSourceFile(path))) {
    const exports = checker.getExportsOfModule(checker.getSymbolAtLocation(entry));
    const own = exports.map(resolved);
    const imported = entry.statements.flatMap(({ moduleSpecifier }) => typesByEntry.get(moduleSpecifier?.text) ?? []);
    const reached = reachedFrom(own);
    typesByEntry.set(specifierOf(entry), reached);
    const added = reached.filter((type) => !own.includes(type) && !imported.includes(type));
    const names = [...exports, ...added].map(({ name }) => name);
    // Rollup appends $1 to the second of two equal names in a file.
    const twice = names.filter((name, at) => name.includes('$') || names.indexOf(name) < at);
    if (twice.length > 0)
      throw new Error(`${basename(entry.fileName)} leads to several types of one name. Rename: ${twice.join(', ')}`);
    for (const file of new Set(added.map(fileOf))) {
      const types = added.filter((type) => fileOf(type) === file);
      appendFileSync(entry.fileName, `${exportOf(types)}${file === entry ? '' : ` from '${specifierOf(file)}'`};\n`);
      if (file !== entry) for (const type of types) shared.add(type);
    }
  }
  for (const file of new Set([...shared].map(fileOf)))
    appendFileSync(file.fileName, `${exportOf([...shared].filter((type) => fileOf(type) === file))};\n`);
};

/** Writes NAME.d.cts for each of these entry points in apps/package, and a few files that they share. */
export const bundleTypes = async (names, folder) => {
  const types = await rollup({
    input: Object.fromEntries(names.map((name) => [name, join(root, `apps/package/src/${name}.ts`)])),
    external: [/^node:/, /^@nestjs\//, 'rxjs'],
    plugins: [dts({ tsconfig: join(root, 'tsconfig.json') }), portableTypes, deprecatedNames],
    // `exportReachedTypes` exports the types that this warning is about.
    onwarn: ({ message }) => {
      if (!message.includes('private shared type exports')) process.stderr.write(`${message}\n`);
    },
  });
  const { output } = await types.write({
    dir: folder,
    format: 'es',
    entryFileNames: '[name].d.cts',
    chunkFileNames: 'types-[hash].d.cts',
  });
  exportReachedTypes(
    names.map((name) => join(folder, `${name}.d.cts`)),
    output.filter(({ isEntry }) => !isEntry).map(({ fileName }) => join(folder, fileName)),
  );
};
