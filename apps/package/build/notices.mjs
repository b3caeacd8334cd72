// Says what a bundle contains of other people's packages: their licence texts for people, and a CycloneDX list for scanners.
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));

/** Returns the source files that left code in the outputs of some esbuild results. */
export const inputsOf = (results) =>
  results
    .flatMap(({ metafile }) => Object.values(metafile.outputs))
    .flatMap(({ inputs }) => Object.keys(inputs).filter((file) => inputs[file].bytesInOutput > 0));

/** Other projects that a package has compiled in, and that its own licence file does not name. */
const COMPILED_IN = {
  '@dagrejs/dagre': 'It contains @dagrejs/graphlib, of the same author and under the same MIT licence.',
  'wasmoon-lua5.1': 'It contains Lua 5.1, Copyright (C) 1994-2012 Lua.org, PUC-Rio, under the same MIT licence.',
};

const licenceTextOf = (folder, { license, author }) => {
  const files = readdirSync(folder, { withFileTypes: true })
    .filter((file) => file.isFile())
    .map(({ name }) => name)
    .toSorted();
  const texts = (pattern) =>
    files.filter((name) => pattern.test(name)).map((name) => readFileSync(join(folder, name), 'utf8').trim());
  const own = texts(/licen[cs]e|copying|notice/i);
  if (own.length > 0) return own.join('\n\n');
  // Some packages have the text only at the end of their README.
  const section = /^#+\s*licen[cs]e\s*$([^]*)/im.exec(texts(/^readme/i)[0] ?? '')?.[1].trim() ?? '';
  const by = author === undefined ? '' : ` Its author is ${author.name ?? author}.`;
  return `The package has no licence file. It declares the licence ${license}, whose text is at https://spdx.org/licenses/${license}.html.${by}\n\n${section}`.trim();
};

/** Returns the installed packages that the files belong to, by name and version. */
const packagesOf = (files) => {
  const folders = new Set(
    files.map((file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file.replaceAll(sep, '/'))?.[0]).filter(Boolean),
  );
  const packages = new Map();
  for (const folder of folders) {
    const manifest = manifestOf(resolve(root, folder));
    const { name, version, license = manifest.licenses?.[0].type } = manifest;
    if (typeof license !== 'string') throw new Error(`${name} declares no licence, so it cannot be bundled`);
    packages.set(`${name} ${version}`, {
      name,
      version,
      license,
      text: licenceTextOf(resolve(root, folder), manifest),
    });
  }
  return [...packages.keys()].toSorted().map((key) => packages.get(key));
};

const componentOf = ({ name, version, license }) => {
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
  return { type: 'library', 'bom-ref': purl, name, version, purl, licenses: [{ expression: license }] };
};

/** Writes THIRD-PARTY-NOTICES.txt and sbom.cdx.json into the folder of the product `name`, which was made from `files`. */
export const writeNotices = (folder, name, files) => {
  const packages = packagesOf(files);
  const product = { ...manifestOf(root), name };
  const notices = packages.map(
    (one) =>
      `${'='.repeat(80)}\n${one.name} ${one.version} (${one.license})\n\n${[one.text, COMPILED_IN[one.name]].join('\n\n').trim()}\n`,
  );
  const head = `${name} ${product.version} contains code of the following packages.\n`;
  writeFileSync(join(folder, 'THIRD-PARTY-NOTICES.txt'), [head, ...notices].join('\n'));
  const list = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: componentOf(product) },
    components: packages.map(componentOf),
  };
  writeFileSync(join(folder, 'sbom.cdx.json'), `${JSON.stringify(list, null, 2)}\n`);
};
