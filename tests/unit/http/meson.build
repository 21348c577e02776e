names = ['http']
