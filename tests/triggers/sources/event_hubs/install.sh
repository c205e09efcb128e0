# shellcheck shell=bash
has_proton() { /usr/bin/python3 -c 'import proton' 2>/dev/null; }
has_proton || need_packages qpid-proton:python3-qpid-proton
has_proton
