"""Messages are for people: they explain themselves, and no decision depends on them."""

import re

import pytest
from certificates import Authority
from harness import ROOT
from support.ctl import ctl

pytestmark = pytest.mark.slow

TEXT = r'(?:\b\w*(?:[mM]essage|[rR]eason|[cC]ause|[fF]ailure)|error\.description|goText|summary|\\\(error\)")'
BRANCH = re.compile(TEXT + r'\??(?:\.lowercased\(\))?(?:\.(?:contains|hasPrefix|hasSuffix|firstRange|starts)\b| [=!]= "\w)')


def test_only_one_folder_interprets_texts():
    for line in ('if error.message.hasPrefix("a")', '"\\(error)".contains("a")', 'cause == "no response"'):
        assert BRANCH.search(line)
    folders = {str(file.parent.relative_to(ROOT)) for file in ROOT.glob("Sources/**/*.swift")
               if ".build" not in file.relative_to(ROOT).parts and BRANCH.search(file.read_text())}
    assert folders == {"Sources/Network/RPC/Texts"}


def test_an_error_names_the_file_that_chose_tls(martlet, tmp_path):
    config = tmp_path / "config.yaml"
    config.write_text(f"endpoints: https://{martlet.endpoint}\ncacert: {Authority(tmp_path).certificate}\n")
    assert f"TLS was chosen by the configuration file {config}" in ctl("status", f"--config={config}").stdout
