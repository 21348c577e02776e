sources = files()
uses = [base_dep, public_dep]
