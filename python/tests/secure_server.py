"""A server with TLS, a token and users, like those of docs/production.md."""

from processes import Server, run_trilog

PASSWORD = "a long pässword"


def private_file(path, text):
    path.touch(0o600)
    path.write_text(text)
    return path


class SecureServer(Server):
    def __init__(self, directory):
        run_trilog("tls", "init", directory / "tls", "127.0.0.1")
        self.ca, stem = directory / "tls/ca.pem", directory / "tls/127.0.0.1"
        self.token = private_file(directory / "token", run_trilog("token", "create"))
        self._password = private_file(directory / "password", f"{PASSWORD}\n")
        self._flags = ["--token-file", self.token, "--tls-ca", self.ca]
        certificate = ["--tls-cert", f"{stem}.pem", "--tls-key", f"{stem}.key"]
        super().__init__(directory, *self._flags, *certificate, "--no-start-closed")

    def run(self, *words):
        return run_trilog(*words, *self._flags, "--bootstrap", self.address)

    def add_user(self, name, *flags):
        """Returns the variables with which a client logs in as the new user."""
        self.run("user", "add", name, "--new-password-file", self._password, *flags)
        return {
            "TRILOG_BOOTSTRAP": self.address,
            "TRILOG_TLS_CA": str(self.ca),
            "TRILOG_USER": name,
            "TRILOG_PASSWORD_FILE": str(self._password),
        }
