"""Certificates that openssl makes to order, also invalid ones."""
import calendar
import pathlib
import subprocess
import time

DAY = 86400
CONFIGURATION = """
[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
policy = policy
copy_extensions = copy
[policy]
commonName = supplied
[req]
distinguished_name = policy
"""


class Certificate:
    """With a new key, valid between these seconds from now. One without a host is a CA."""

    def __init__(self, directory, name, issuer=None, host=None, begins=-DAY, ends=100 * DAY, usage="serverAuth,clientAuth"):
        self.directory, self.name = pathlib.Path(directory), name
        (self.directory / "openssl.cnf").write_text(CONFIGURATION)
        (self.directory / "index").touch()
        dates = [time.gmtime(time.time() + seconds) for seconds in (begins, ends)]
        self.expires = calendar.timegm(dates[1])
        extensions = [f"subjectAltName=IP:{host}", f"extendedKeyUsage={usage}"] if host else ["basicConstraints=CA:TRUE"]
        self._openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                      "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", "request",
                      *(f"-addext={text}" for text in extensions))
        signer = ["-cert", f"{issuer.name}.crt"] if issuer else ["-selfsign"]
        self._openssl("ca", "-batch", "-notext", "-in", "request", "-out", f"{name}.crt", *signer,
                      "-keyfile", f"{(issuer or self).name}.key",
                      "-startdate", time.strftime("%Y%m%d%H%M%SZ", dates[0]),
                      "-enddate", time.strftime("%Y%m%d%H%M%SZ", dates[1]))
        self.text = (self.directory / f"{name}.crt").read_text()
        self.key = (self.directory / f"{name}.key").read_text()

    def _openssl(self, command, *arguments):
        done = subprocess.run(["openssl", command, "-config", "openssl.cnf", *arguments], cwd=self.directory,
                              capture_output=True, check=False)
        assert done.returncode == 0, done
