from hive.node.projects.origins import SshHost, canonical_origin, parse_remote

SAME_REPOSITORY = [
    "https://bell.visualstudio.com/DefaultCollection/web/_git/api "
    "bell@vs-ssh.visualstudio.com:v3/bell/web/api https://dev.azure.com/bell/web/_git/api",
    "https://dev.azure.com/bell/_git/api git@ssh.dev.azure.com:v3/bell/api/api "
    "https://bell.visualstudio.com/_git/api",
    "ssh://ann@review.test:29418/api ssh://bob@review.test:29418/api https://review.test/a/api",
    "https://code.test/gitlab/acme/api https://code.test/bitbucket/scm/acme/api "
    "gitea@code.test:acme/api ssh://git@code.test:7999/acme/api",
    "https://code.test/a/acme/api git@code.test:a/acme/api",
    "org-12@github.com:acme/api https://github.com/acme/api",
    "https://gitlab.com/gitlab/acme/api git@gitlab.com:gitlab/acme/api",
    "ann@box.test:git/api ssh://ann@box.test/~/git/api bob@box.test:~ann/git/api",
    "bob@box.test:git/api",
    "ann@box.test:/srv/api ssh://bob@box.test/srv/api",
]


def test_only_the_urls_of_one_repository_have_one_origin():
    found = [
        {canonical_origin(parse_remote(url, SshHost)) for url in urls.split()}
        for urls in SAME_REPOSITORY
    ]
    assert [origins for origins in found if len(origins) > 1] == []
    assert len(set().union(*found)) == len(found)
