"""What is linked into the server: `parts.py sbom …` as CycloneDX for one package, `parts.py licences …` as their texts.

It asks cargo, whose answers depend on the manifests and the lock file alone. So the same commit gives the same bytes.
"""

import argparse
import hashlib
import json
import re
import subprocess
import uuid
from datetime import UTC, datetime
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SERVER = "serverv2"
LICENCE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice|unlicense)", re.IGNORECASE)
NAMESPACE = uuid.uuid5(uuid.NAMESPACE_URL, SERVER)


def ask(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def linked(target: str) -> tuple[dict, dict]:
    """The crates in the server for this target by name and version, and on which others each one stands."""
    metadata = json.loads(ask("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"))
    known = {(it["name"], it["version"]): it for it in metadata["packages"]}
    # Unlike the metadata this leaves out what only tests and other programs of the workspace need.
    kinds = "--edges=normal,no-proc-macro"
    tree = ask("cargo", "tree", "--locked", f"--package={SERVER}", kinds, f"--target={target}", "--prefix=depth")
    above, edges = [], {}
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        crate = (name, version)
        del above[int(depth) :]
        if above:
            edges[above[-1]].add(crate)
        edges.setdefault(crate, set())
        above.append(crate)
    return {crate: known[crate] for crate in sorted(edges)}, edges


def licence(crate: dict) -> str:
    """As SPDX writes it; older manifests have a slash."""
    return (crate["license"] or "NOASSERTION").replace("/", " OR ")


def checksums() -> dict:
    lock = (ROOT / "Cargo.lock").read_text(encoding="utf-8")
    found = re.findall(r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"', lock)
    return {(name, version): checksum for name, version, checksum in found}


def reference(crate: tuple, about: dict) -> str:
    """Those of this workspace are in no registry, where others may have their names."""
    return ("pkg:cargo/" if about["source"] else "") + f"{crate[0]}@{crate[1]}"


def compiler(binary: str) -> str:
    """The version of Rust's own library in it, as the compiler has left it there."""
    comment = ask("readelf", "--string-dump=.comment", binary)
    found = re.search(r"rustc version (\S+)", comment)
    return found[1] if found else ""


def debian(folder: Path) -> list:
    """What the image has of Debian: one file for each package, with its fields."""
    found = []
    for path in sorted(folder.iterdir()):
        fields = dict(re.findall(r"^(\S+): (.*)$", path.read_text(encoding="utf-8"), re.MULTILINE))
        name, version, machine = fields["Package"], fields["Version"], fields["Architecture"]
        purl = f"pkg:deb/debian/{name}@{version.replace('+', '%2B').replace(':', '%3A')}?arch={machine}"
        found.append({"type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl})
    return found


def sbom(arguments: argparse.Namespace) -> str:
    crates, edges = linked(arguments.target)
    sums = checksums()
    references = {crate: reference(crate, about) for crate, about in crates.items()}
    server = next(crate for crate in crates if crate[0] == SERVER)
    components = []
    for crate, about in crates.items():
        component = {
            "type": "application" if crate == server else "library",
            "bom-ref": references[crate],
            "name": crate[0],
            "version": crate[1],
            "licenses": [{"expression": licence(about)}],
        }
        if about["source"]:
            component["purl"] = references[crate]
            component["hashes"] = [{"alg": "SHA-256", "content": sums[crate]}]
        if about["repository"]:
            component["externalReferences"] = [{"type": "vcs", "url": about["repository"]}]
        components.append(component)
    stands_on = {references[crate]: sorted(references[it] for it in below) for crate, below in edges.items()}
    if rust := compiler(arguments.binary):
        name = f"rust-std@{rust}"
        about = {"type": "library", "bom-ref": name, "name": "rust-std", "version": rust}
        components.append({**about, "licenses": [{"expression": "MIT OR Apache-2.0"}]})
        stands_on[references[server]].append(name)
    others = debian(arguments.debian) if arguments.debian else []
    package = arguments.package
    # References are unique in the whole document.
    whole = f"file:{package.name}"
    stands_on[whole] = [references[server], *(it["bom-ref"] for it in others)]
    document = {
        "$schema": "http://cyclonedx.org/schema/bom-1.5.schema.json",
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "timestamp": datetime.fromtimestamp(arguments.time, UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
            "component": {
                "type": "container" if others else "file",
                "bom-ref": whole,
                "name": package.name,
                "version": arguments.version,
                "hashes": [{"alg": "SHA-256", "content": hashlib.sha256(package.read_bytes()).hexdigest()}],
            },
        },
        "components": components + others,
        "dependencies": [{"ref": it, "dependsOn": below} for it, below in sorted(stands_on.items())],
    }
    document["serialNumber"] = f"urn:uuid:{uuid.uuid5(NAMESPACE, json.dumps(document))}"
    return json.dumps(document, indent=1, ensure_ascii=False)


def licences(arguments: argparse.Namespace) -> str:
    """Each text once, below the crates that have it."""
    crates, _ = linked(arguments.target)
    texts, silent = {}, ["Rust's own library (MIT OR Apache-2.0), by the Rust Project Contributors"]
    for crate, about in crates.items():
        if not about["source"]:
            continue
        folder = Path(about["manifest_path"]).parent
        files = [it for it in sorted(folder.iterdir()) if it.is_file() and LICENCE_FILE.match(it.name)]
        title = f"{crate[0]} {crate[1]} ({licence(about)})"
        for file in files:
            text = "\n".join(line.rstrip() for line in file.read_text(encoding="utf-8", errors="replace").splitlines())
            texts.setdefault(text.strip("\n"), []).append(title)
        if not files:
            silent.append(f"{title}, by {', '.join(about['authors']) or 'its authors'}")
    line = "=" * 100
    parts = [f"ServerV2 contains the libraries below. Each text follows those that it is for.\n{line}"]
    parts += ["\n".join(dict.fromkeys(titles)) + f"\n\n{text}\n{line}" for text, titles in texts.items()]
    return "\n".join([*parts, "These bring no text of their own:\n", *silent])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)
    command = commands.add_parser("sbom")
    command.add_argument("package", type=Path)
    command.add_argument("--binary", required=True)
    command.add_argument("--version", required=True)
    command.add_argument("--time", type=int, required=True, help="seconds since 1970")
    command.add_argument("--debian", type=Path, help="folder with a file of fields for each Debian package in it")
    command.set_defaults(make=sbom)
    texts = commands.add_parser("licences")
    texts.set_defaults(make=licences)
    for it in [command, texts]:
        it.add_argument("--target", required=True)
    arguments = parser.parse_args()
    print(arguments.make(arguments))


if __name__ == "__main__":
    main()
