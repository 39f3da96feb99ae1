"""These tests check that the library accepts the CA files that the command accepts."""

import contextlib
import shutil
import ssl
import subprocess

import pytest

import trilog

KEY = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    if shutil.which("openssl") is None:
        pytest.skip("not installed: openssl")
    folder = tmp_path_factory.mktemp("authorities")
    own = "-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost"
    for name, flags in {
        "root": "",
        "middle": "-CA root.pem -CAkey root.key",
        "localhost": f"-CA middle.pem -CAkey middle.key {own}",
        "other": "",
    }.items():
        command = f"openssl req -x509 {KEY} -subj /CN={name} -keyout {name}.key -out {name}.pem"
        subprocess.run(f"{command} {flags}".split(), cwd=folder, check=True, capture_output=True)
    chain = (folder / "localhost.pem").read_text() + (folder / "middle.pem").read_text()
    (folder / "chain.pem").write_text(chain)
    indented = (folder / "root.pem").read_text().replace("\n", "\r\n  ")
    (folder / "saved.pem").write_bytes(f"\ufeffca: |\r\n  {indented}".encode())
    (folder / "wide.pem").write_text((folder / "root.pem").read_text(), "utf-16")
    return folder


def shake_hands(folder, ca):
    server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_context.load_cert_chain(folder / "chain.pem", folder / "localhost.key")
    transport = trilog.Client("localhost:1", tls_ca=str(folder / ca))._transport
    context = transport._servers.tls.current()
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(down, up, server_hostname="localhost")
    server = server_context.wrap_bio(up, down, server_side=True)
    for side in (client, server):
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    client.do_handshake()
    return client.getpeercert()["subjectAltName"]


@pytest.mark.parametrize("ca", ["root.pem", "middle.pem", "saved.pem", "wide.pem"])
def test_a_root_an_intermediate_and_an_indented_file_are_trusted(folder, ca):
    assert shake_hands(folder, ca) == (("DNS", "localhost"),)


def test_another_authority_is_not_trusted(folder):
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(folder, "other.pem")


def test_an_option_overrides_only_its_own_variable(folder, monkeypatch):
    token = f"trilog-client-{'0' * 64}"
    (folder / "token").write_text(f"{token}\r\n", "utf-16")
    monkeypatch.setenv("TRILOG_TOKEN_FILE", str(folder / "token"))
    monkeypatch.setenv("TRILOG_TLS_CA", str(folder / "root.pem"))

    def settings(**options):
        connection = trilog.Client("a:1", **options)._transport.connection
        return connection.urls[0], connection.headers.get("authorization")

    assert settings() == ("https://a:1", f"Bearer {token}")
    assert settings(tls_ca="") == ("http://a:1", f"Bearer {token}")
    assert settings(token="") == ("https://a:1", None)
