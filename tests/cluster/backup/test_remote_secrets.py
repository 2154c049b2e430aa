"""No command prints the secrets of rclone, wherever they are set."""
import pathlib
import tempfile

import leaks
from cluster_backups import cairn
from offsite import EncryptedService


def runner(cluster):
    def run(*words, status=0, **variables):
        settings = (f"RCLONE_{name}={value}" for name, value in {"CONFIG": "/dev/null", **variables}.items())
        result = cairn(cluster, *words, status=status, wrapper=["env", *settings])
        leaks.check(result.stdout, "the output")
        return result.stderr
    return run


def test_secrets_of_the_environment_are_not_printed(make_cluster, directory):
    service = EncryptedService(make_cluster(1), directory, tempfile.mkdtemp(dir=directory))
    run = runner(service.cluster)
    settings = {"CRYPT_REMOTE": service.remote, "CRYPT_PASSWORD": service.obscure("first"),
                "S3_SECRET_ACCESS_KEY": leaks.mark("key-of-the-bucket")}
    run("backup", "--all-stores", service.path, "--copy-to", ":crypt:", **settings)
    assert "warning" not in run("verify", ":crypt:", LOG_LEVEL="DEBUG", **settings)
    run("verify", ":crypt:", LOG_LEVEL="DEBUG", USE_JSON_LOG="true", **settings)
    settings["CRYPT_PASSWORD"] = service.obscure("second")
    assert "another password" in run("verify", ":crypt:", status=2, **settings)


def test_secrets_of_connection_strings_are_not_printed(make_cluster, directory):
    service = EncryptedService(make_cluster(1), directory, tempfile.mkdtemp(dir=directory))
    run, key, config = runner(service.cluster), leaks.mark("key-of-the-bucket"), pathlib.Path(directory, "config")
    run("backup", service.home / "file")
    service.rclone("copy", service.home / "file", service.target)
    run("verify", f"{service.target}file", "--json")
    run("store", "restore", "copy", f"{service.target}file")
    for value in (key, f"'a:,''{key}'", f'"a:{key}"', f"'{key}"):
        assert "Failed to create" in run("verify", f":typo,key={value}:", status=2)
    for remote in (f":typo,url=http://127.0.0.1,key={key}:", f":typo, key={key}:"):
        run("verify", remote, status=2)
    config.write_text(f"[offsite]\ntype = crypt\nremote = :typo,key={key}:\npassword = {service.obscure('first')}\n")
    assert "typo" in run("verify", "offsite:", status=2, CONFIG=config)
