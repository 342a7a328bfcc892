"""Copies erlmcp_secrets_dir for a run, so that --check and a rejected plan leave it unchanged."""

import os


class WorkingCopy:
    """`vault` is Ansible's VaultLib, and `vault_error` what it raises without the right password."""

    def __init__(self, original, copy, vault, vault_error):
        self.original, self.copy = original, copy
        self.vault, self.vault_error = vault, vault_error
        self.credentials = {}  # the Vault secret and ID of each encrypted file

    @staticmethod
    def list_files(directory):
        """Return relative paths, with the old secrets first."""
        patterns = "previous/*", "cookie", "*.key", "*.pem"
        paths = (path for pattern in patterns for path in sorted(directory.glob(pattern)))
        return [path.relative_to(directory) for path in paths if path.is_file()]

    def read_original(self, name):
        content = (self.original / name).read_bytes()
        if not content.startswith(b"$ANSIBLE_VAULT"):
            return content
        try:
            content, vault_id, secret = self.vault.decrypt_and_get_vault_id(content)
            self.credentials[name.name] = secret, vault_id
        except self.vault_error:
            # Most runs do not need the CA's key, which may have a password of its own.
            if name.name != "ca.key":
                raise
        return content

    def create(self):
        (self.copy / "previous").mkdir(parents=True)
        for name in self.list_files(self.original):
            (self.copy / name).write_bytes(self.read_original(name))

    def encrypt(self, name, content):
        """Encrypt a file like the one that it replaces, and a new key like secrets.key."""
        credentials = self.credentials.get(name.name)
        if name.suffix == ".key" and not (self.original / name.name).exists():
            credentials = self.credentials.get("secrets.key")
        return self.vault.encrypt(content, *credentials) if credentials else content

    def save(self):
        """Write the changed files back, and return whether there were any."""
        originals = {name: self.read_original(name) for name in self.list_files(self.original)}
        written = {}
        self.original.mkdir(mode=0o700, parents=True, exist_ok=True)
        for name in self.list_files(self.copy):
            content = (self.copy / name).read_bytes()
            if content == originals.get(name):
                continue
            target = (self.original / name).resolve()
            target.parent.mkdir(mode=0o700, exist_ok=True)
            written[target] = target.with_name(target.name + ".new")
            written[target].touch(mode=0o644 if name.suffix == ".pem" else 0o600)
            with open(written[target], "wb") as file:
                file.write(self.encrypt(name, content))
                file.flush()
                os.fsync(file.fileno())
        # Only now, so that a full disk cannot separate a certificate from its key.
        for target, temporary in written.items():
            temporary.replace(target)
        return bool(written)
