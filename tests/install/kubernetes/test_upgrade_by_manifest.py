"""A site with the manifest and the image of the previous release takes the generated manifest."""

from tests.released.releases import HERE, PREVIOUS


def apply(admin, file, tag):
    edits = f"s/watchword:latest/watchword:{tag}/; s/accessModes: .ReadWriteMany.*/&\\n  storageClassName: shares/"
    admin.run(f"sed '{edits}' {file} | kubectl apply --filename - && settled")
    admin.until_whole()


def test_an_upgrade_costs_no_sign_in_and_no_restorable_time(admin):
    admin.run("new_secret watchword")
    apply(admin, HERE / PREVIOUS / "kubernetes.yaml", PREVIOUS)
    admin.start_front_end()
    admin.until_healthy()
    before = admin.answer("status")

    with admin.without_a_failed_sign_in():
        apply(admin, "packaging/containers/kubernetes.yaml", "new")
        admin.run("ww drill --stored")

    admin.note_passphrase(admin.follow("first-kit"))  # the upgrade step for a site without a kit
    admin.follow("drill", admin.passphrase)
    admin.until_healthy()
    after = admin.answer("status")
    assert after["command_version"] > before["command_version"]
    assert after["recovery"]["period"]["from_ms"] == before["recovery"]["period"]["from_ms"]
