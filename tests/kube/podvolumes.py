"""The volumes of kubelet.py, as directories: claims, Secrets, NFS shares and service account tokens."""
import base64
import os
import shutil
import urllib.error


class Missing(Exception):
    """A pod has to wait for this object."""


class Volumes:
    """shares: the directory that all NFS servers export."""

    def __init__(self, cp, directory, namespace, shares):
        self.cp, self.dir, self.namespace, self.shares = cp, directory, namespace, shares
        self.claims, self.secrets = {}, {}

    def get(self, kind, name):
        try:
            return self.cp.get(f"/api/v1/namespaces/{self.namespace}/{kind}/{name}")
        except urllib.error.HTTPError as e:
            raise Missing(f"{kind}/{name}") from e

    def secret(self, name):
        return {key: base64.b64decode(value) for key, value in self.get("secrets", name)["data"].items()}

    def config_value(self, name, key):
        data = self.get("configmaps", name)["data"]
        if key not in data:
            raise Missing(f"the key {key} in configmaps/{name}")
        return data[key]

    def directory(self, pod, volume):
        if "persistentVolumeClaim" in volume:
            return self.claim(volume["persistentVolumeClaim"]["claimName"])
        if "csi" in volume:
            return self.shares / volume["csi"]["volumeAttributes"]["share"].lstrip("/")
        if "emptyDir" in volume:
            return self.dir / "scratch" / f"{pod}-{volume['name']}"
        path = self.dir / "secrets" / f"{pod}-{volume['name']}"
        self.project(path, volume["secret"])
        return path

    def claim(self, name):
        """The directory of data-quoll-0 is quoll-0. A claim binds at its first use, and a new one is empty."""
        uid, path = self.get("persistentvolumeclaims", name)["metadata"]["uid"], self.dir / name.removeprefix("data-")
        if self.claims.get(path) != uid:
            if path in self.claims:
                shutil.rmtree(path, ignore_errors=True)
            self.claims[path] = uid
            self.cp.patch(
                f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/{name}/status",
                {"status": {"phase": "Bound"}},
            )
        path.mkdir(exist_ok=True)
        return path

    def project(self, path, source):
        """All files change in one rename of the link ..data."""
        files = self.secret(source["secretName"])
        if "items" in source:
            files = {item["path"]: files[item["key"]] for item in source["items"]}
        _, known, version = self.secrets.get(path, (None, None, 0))
        if files == known:
            return
        self.secrets[path] = source, files, version + 1
        (path / f"..{version}").mkdir(parents=True)
        for name, content in files.items():
            (path / f"..{version}" / name).write_bytes(content)
            if not (path / name).is_symlink():
                (path / name).symlink_to(f"..data/{name}")
        (path / "..new").symlink_to(f"..{version}")
        os.rename(path / "..new", path / "..data")

    def refresh(self):
        for path, (source, _, _) in list(self.secrets.items()):
            try:
                self.project(path, source)
            except Missing:  # the files stay
                pass

    def account(self, name):
        """What a pod with this service account finds in itself. A token is void once its account is deleted."""
        path = self.dir / "accounts" / self.get("serviceaccounts", name)["metadata"]["uid"]
        if not path.exists():
            path.mkdir(parents=True)
            answer = self.cp.send(
                "POST",
                f"/api/v1/namespaces/{self.namespace}/serviceaccounts/{name}/token",
                {"spec": {"expirationSeconds": 172800}},
            )
            (path / "token").write_text(answer["status"]["token"])
            (path / "namespace").write_text(self.namespace)
            shutil.copy(self.cp.dir / "certs" / "apiserver.crt", path / "ca.crt")
        return path

    def empty(self):
        for path in self.claims:
            shutil.rmtree(path, ignore_errors=True)
