names = ['qnet']
