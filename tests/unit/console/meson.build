names = ['journal']
